/** The last lines of a brick's log, which usually say why the brick has exited. */

import { Modal, Stack, Text } from '@mantine/core'
import { useLogTail, useVolume } from '../api/queries.ts'
import { useShowDialog } from './dialogs.tsx'
import { Loaded } from './loaded.tsx'

export function LogDialog({ volume, brickId }: { volume: string; brickId: string }) {
  const show = useShowDialog()
  return (
    <Modal opened size={960} title="Last log lines" onClose={() => show(null)} returnFocus={false}>
      <Loaded query={useVolume(volume)}>
        {({ sets }) => {
          const brick = sets.flatMap(set => set.bricks).find(({ id }) => id === brickId)
          if (brick === undefined) return <Text>The brick has left the volume.</Text>
          return <Lines volume={volume} brick={brick.name} />
        }}
      </Loaded>
    </Modal>
  )
}

function Lines({ volume, brick }: { volume: string; brick: string }) {
  return (
    <Loaded query={useLogTail(volume, brick)}>
      {({ bricks }) =>
        bricks.map(({ host, file, lines }) => (
          <Stack key={file} gap="xs" style={{ overflowWrap: 'anywhere' }}>
            <Text size="xs" c="dimmed">
              From {file} on {host}, newest first. A brick that was killed, for example for lack of
              memory, logs no cause: see the kernel’s log there.
            </Text>
            <Text
              component="pre"
              ff="monospace"
              size="xs"
              p="sm"
              bg="var(--inset)"
              bdrs="md"
              style={{ whiteSpace: 'pre-wrap' }}
            >
              {lines.length === 0 ? 'The log is empty.' : lines.toReversed().join('\n')}
            </Text>
          </Stack>
        ))
      }
    </Loaded>
  )
}
