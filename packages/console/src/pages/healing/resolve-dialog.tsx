/** Resolves one split-brain by choosing the replica that overwrites the others. */

import type { InventoryVolume, SplitBrainRequest } from '@ashlar/contract'
import { Radio, Stack, TextInput } from '@mantine/core'
import { useState } from 'react'
import { call } from '../../api/client.ts'
import { ChangeDialog } from '../../ui/change-dialog.tsx'
import { useText } from '../../ui/fields.tsx'
import { Notice } from '../../ui/notice.tsx'
import { type PendingFile, resolveTarget } from './pending-files.ts'

export function ResolveDialog({ volume, file }: { volume: InventoryVolume; file: PendingFile }) {
  const path = useText(file.name)
  // A policy or a brick's name. There is no default: a wrong choice loses data.
  const [source, setSource] = useState('')
  const candidates = volume.sets
    .filter(set => set.bricks.some(brick => file.bricks.includes(brick.name)))
    .flatMap(set => set.bricks.filter(brick => !brick.arbiter))
  const target = resolveTarget(file, path.value)
  const request: SplitBrainRequest =
    source === 'latest-mtime' || source === 'bigger-file'
      ? { policy: source, file: target }
      : { policy: 'source-brick', brick: source, file: target }
  return (
    <ChangeDialog
      destructive
      title="Resolve a split-brain"
      submit="Overwrite the other replicas"
      run={() => resolve(volume.name, request, path.value)}
      done={`${path.value} is healed.`}
    >
      <TextInput
        label="File"
        description="For a directory, enter the path of the entry in it that fails with EIO."
        required
        {...path}
      />
      <Radio.Group label="Replica to keep" required value={source} onChange={setSource}>
        <Stack gap="xs" mt="xs">
          <Radio required value="latest-mtime" label="The one modified last" />
          <Radio value="bigger-file" label="The biggest" />
          {candidates.map(({ name, host, path: directory }) => (
            <Radio key={name} value={name} label={`The one on ${host}`} description={directory} />
          ))}
        </Stack>
      </Radio.Group>
      <Notice tone="warning">
        Changes that only the other replicas have are lost. To keep them, first copy the file from
        those bricks.
      </Notice>
    </ChangeDialog>
  )
}

/** The route replies 200 also for a file that it could not heal. */
async function resolve(volume: string, request: SplitBrainRequest, name: string): Promise<void> {
  const { files } = await call('resolveSplitBrain', { name: volume, body: request })
  const failed = files.find(each => !each.healed)
  if (failed !== undefined) throw new Error(`${name} was not healed: ${failed.reason}`)
}
