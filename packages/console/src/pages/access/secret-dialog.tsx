/** Shows a secret that glusterd returns only once. */

import { Button, Modal, Stack } from '@mantine/core'
import { Command } from '../../ui/command.tsx'
import { useShowDialog } from '../../ui/dialogs.tsx'
import { Notice } from '../../ui/notice.tsx'

export function SecretDialog({ title, secret }: { title: string; secret: string }) {
  const show = useShowDialog()
  const close = () => show(null)
  return (
    <Modal opened size={560} title={title} onClose={close} closeOnClickOutside={false}>
      <Stack>
        <Command text={secret} />
        <Notice tone="warning">Copy it now. It cannot be shown again.</Notice>
        <Button ml="auto" onClick={close}>
          Done
        </Button>
      </Stack>
    </Modal>
  )
}
