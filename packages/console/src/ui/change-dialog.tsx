/** A form or a confirmation for one change. It stays open with the error if the change fails. */

import { Button, Group, Modal, Stack, TextInput } from '@mantine/core'
import { type ReactNode, useState } from 'react'
import { type Change, useChange } from '../api/use-change.ts'
import { useShowDialog } from './dialogs.tsx'
import { Notice } from './notice.tsx'

interface ChangeDialogProps<T> extends Change<T> {
  readonly title: string
  /** The label of the submit button. */
  readonly submit: string
  readonly destructive?: boolean
  /** A name that the operator must type to confirm. */
  readonly confirmName?: string
  readonly children: ReactNode
}

export function ChangeDialog<T>(props: ChangeDialogProps<T>) {
  const { title, submit, destructive, confirmName, children, run, done, onDone } = props
  const show = useShowDialog()
  const [typed, setTyped] = useState('')
  const change = useChange({
    run,
    done,
    onDone: reply => {
      show(null)
      onDone?.(reply)
    },
  })
  const close = () => change.isPending || show(null)
  return (
    <Modal opened size={520} title={title} onClose={close} returnFocus={false}>
      <form
        onSubmit={event => {
          event.preventDefault()
          change.mutate()
        }}
      >
        <Stack style={{ overflowWrap: 'anywhere' }}>
          {children}
          {confirmName !== undefined && (
            <TextInput
              label={`Type ${confirmName} to confirm`}
              data-autofocus
              autoComplete="off"
              value={typed}
              onChange={event => setTyped(event.target.value)}
            />
          )}
          {change.error !== null && <Notice tone="critical">{change.error.message}</Notice>}
          <Group justify="flex-end" gap="xs" mt="xs">
            <Button variant="default" disabled={change.isPending} onClick={close}>
              Cancel
            </Button>
            <Button
              type="submit"
              color={destructive ? 'red.9' : undefined}
              loading={change.isPending}
              disabled={confirmName !== undefined && typed !== confirmName}
            >
              {submit}
            </Button>
          </Group>
        </Stack>
      </form>
    </Modal>
  )
}
