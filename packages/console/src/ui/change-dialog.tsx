/** A form or a confirmation for one change. It stays open with the error if the change fails. */

import { Button, Checkbox, Group, Modal, Stack, TextInput } from '@mantine/core'
import { type ReactNode, useState } from 'react'
import { type Change, useChange, useIsShown } from '../api/use-change.ts'
import type { Preview } from '../api/use-preview.ts'
import { useShowDialog } from './dialogs.tsx'
import { Failure, Form, ignoreSecondClick } from './form.tsx'
import { Notice } from './notice.tsx'

interface ChangeDialogProps<T> extends Change<T> {
  readonly title: string
  /** The label of the submit button. */
  readonly submit: string
  readonly destructive?: boolean
  /** A name that the operator must type to confirm. */
  readonly confirmName?: string
  /** The change cannot be submitted before its preview has arrived. */
  readonly preview?: Pick<Preview<unknown>, 'isPending' | 'error'>
  /** The harm that the change would do. The operator must accept it first. */
  readonly harm?: readonly string[] | undefined
  readonly children: ReactNode
}

export function ChangeDialog<T>(props: ChangeDialogProps<T>) {
  const { title, submit, destructive, confirmName, children, run, done, onDone } = props
  const { preview, harm = [] } = props
  const show = useShowDialog()
  const [typed, setTyped] = useState('')
  const [accepted, setAccepted] = useState('')
  const harmText = harm.join('\n')
  const isShown = useIsShown()
  const change = useChange({
    run,
    done,
    onDone: reply => {
      // After Back, another dialog may be open.
      if (isShown.current) show(null)
      onDone?.(reply)
    },
  })
  const close = () => change.isPending || show(null)
  const error = change.error ?? preview?.error
  const isConfirmed =
    (confirmName === undefined || typed === confirmName) &&
    (harmText === '' || accepted === harmText)
  return (
    <Modal opened size={520} title={title} onClose={close} returnFocus={false}>
      <Form onSubmit={change.start} onEdit={change.dismiss}>
        <Stack style={{ overflowWrap: 'anywhere' }}>
          {children}
          {harmText !== '' && (
            <>
              <Notice tone="warning">{harmText}</Notice>
              <Checkbox
                label="Continue anyway"
                checked={accepted === harmText}
                onChange={event => setAccepted(event.target.checked ? harmText : '')}
              />
            </>
          )}
          {confirmName !== undefined && (
            <TextInput
              label={`Type ${confirmName} to confirm`}
              data-autofocus
              autoComplete="off"
              value={typed}
              onChange={event => setTyped(event.target.value)}
            />
          )}
          {error !== undefined && <Failure error={error} />}
          <Group justify="flex-end" gap="xs" mt="xs">
            <Button variant="default" disabled={change.isPending} onClick={close}>
              Cancel
            </Button>
            <Button
              type="submit"
              color={destructive || harmText !== '' ? 'red.9' : undefined}
              loading={change.isPending}
              disabled={!isConfirmed || preview?.isPending === true}
              onClick={ignoreSecondClick}
            >
              {submit}
            </Button>
          </Group>
        </Stack>
      </Form>
    </Modal>
  )
}
