/** Shows a secret that glusterd returns only once. Only its button closes the dialog. */

import { Button, Group, Modal, Stack } from '@mantine/core'
import type { ReactNode } from 'react'
import { Command } from '../../ui/command.tsx'
import { useShowDialog } from '../../ui/dialogs.tsx'
import { Notice } from '../../ui/notice.tsx'

interface OneTimeDialogProps {
  readonly title: string
  /** A button beside "Done". */
  readonly action?: ReactNode
  readonly children: ReactNode
}

/** Open it as a `lasting` dialog. */
export function OneTimeDialog({ title, action, children }: OneTimeDialogProps) {
  const show = useShowDialog()
  return (
    <Modal opened size={560} title={title} onClose={() => undefined} withCloseButton={false}>
      <Stack>
        {children}
        <Group justify="flex-end" gap="xs">
          <Button variant={action === undefined ? 'filled' : 'default'} onClick={() => show(null)}>
            Done
          </Button>
          {action}
        </Group>
      </Stack>
    </Modal>
  )
}

/** Returns a function that opens the dialog. */
export function useShowSecret(): (title: string, secret: string) => void {
  const show = useShowDialog()
  return (title, secret) =>
    show(
      <OneTimeDialog title={title}>
        <Command text={secret} />
        <Notice tone="warning">Copy it now. It cannot be shown again.</Notice>
      </OneTimeDialog>,
      { lasting: true },
    )
}
