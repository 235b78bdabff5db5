/** A button for a change that needs neither input nor confirmation. Hidden from read-only callers. */

import { Button, type ButtonProps } from '@mantine/core'
import { useEffect } from 'react'
import { useIsAdmin } from '../api/session.ts'
import { type Change, notifyFailure, useChange } from '../api/use-change.ts'

export function ChangeButton<T>({ run, done, onDone, ...button }: Change<T> & ButtonProps) {
  const { start, isPending, error } = useChange({ run, done, onDone })
  useEffect(() => {
    if (error !== null) notifyFailure(error)
  }, [error])
  if (!useIsAdmin()) return null
  // After the first click of a double click, the button can stand for the opposite change.
  return <Button {...button} loading={isPending} onClick={({ detail }) => detail > 1 || start()} />
}
