/** What to do with a pool that has no volume yet. */

import type { InventoryPool } from '@ashlar/contract'
import { Group } from '@mantine/core'
import type { ReactNode } from 'react'
import { useStorage } from '../../api/queries.ts'
import { count } from '../../format.ts'
import { Stacked } from '../../ui/data-table.tsx'
import { DialogButton } from '../../ui/dialogs.tsx'
import { Panel } from '../../ui/panel.tsx'
import { Status } from '../../ui/status.tsx'
import { ProbeDialog } from '../servers/server-dialogs.tsx'
import { RegisterStorageButton } from '../servers/storage-panel.tsx'

export function FirstSteps({ pool: { counts } }: { pool: InventoryPool }) {
  const directories = useStorage().data?.length ?? 0
  return (
    <Panel flush title="First steps" description="The pool has no volume yet.">
      <Step
        title="1. Add servers"
        detail="A volume that survives the loss of a server needs three."
      >
        <Status tone={counts.servers >= 3 ? 'ok' : 'neutral'}>
          {count(counts.servers, 'server')}
        </Status>
        <DialogButton variant="default" size="xs" dialog={<ProbeDialog />}>
          Add server
        </DialogButton>
      </Step>
      <Step
        title="2. Register storage"
        detail="A directory on each data disk, below which the pool creates bricks."
      >
        <Status tone={directories > 0 ? 'ok' : 'neutral'}>
          {count(directories, 'directory', 'directories')}
        </Status>
        <RegisterStorageButton />
      </Step>
      <Step
        title="3. Create a volume"
        detail="Give it a name, a type and a size. Its page then shows how to mount it."
      />
    </Panel>
  )
}

function Step({
  title,
  detail,
  children,
}: {
  title: string
  detail: string
  children?: ReactNode
}) {
  return (
    <Group className="panel-row" justify="space-between">
      <div>
        <Stacked below={detail}>{title}</Stacked>
      </div>
      <Group gap="sm">{children}</Group>
    </Group>
  )
}
