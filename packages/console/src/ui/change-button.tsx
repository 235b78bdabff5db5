/** A button for a change that needs neither input nor confirmation. Hidden from read-only callers. */

import { Button, type ButtonProps } from '@mantine/core'
import { useIsAdmin } from '../api/session.ts'
import { type Change, notifyFailure, useChange } from '../api/use-change.ts'

export function ChangeButton<T>({ run, done, onDone, ...button }: Change<T> & ButtonProps) {
  // Not in mutate()'s callbacks, which are dropped if the button has been removed meanwhile.
  const reported = () =>
    run().catch((error: Error) => {
      notifyFailure(error)
      throw error
    })
  const change = useChange({ run: reported, done, onDone })
  if (!useIsAdmin()) return null
  return <Button {...button} loading={change.isPending} onClick={() => change.mutate()} />
}
