/** The servers of the pool, and the storage registered on them. */

import type { InventoryServer } from '@ashlar/contract'
import { Plus } from 'lucide-react'
import { usePool, useServers } from '../../api/queries.ts'
import { CapacityBar } from '../../ui/capacity-bar.tsx'
import { type Column, DataTable, Stacked } from '../../ui/data-table.tsx'
import { DialogButton } from '../../ui/dialogs.tsx'
import { Loaded } from '../../ui/loaded.tsx'
import { Page } from '../../ui/page.tsx'
import { Panel } from '../../ui/panel.tsx'
import { describeBricks } from '../../ui/pool-stats.tsx'
import { ProblemsPanel } from '../../ui/problems-panel.tsx'
import { ServerLink } from '../../ui/server-link.tsx'
import { ProbeDialog, RestartPoolDialog } from './server-dialogs.tsx'
import { ServerActions, ServerStatus } from './server-parts.tsx'
import { serverProblems } from './server-problems.ts'
import { StoragePanel } from './storage-panel.tsx'

const COLUMNS: readonly Column<InventoryServer>[] = [
  {
    title: 'Server',
    cell: ({ hostname, id, local }) => (
      <Stacked below={local && 'Serves this console'}>
        <ServerLink id={id} name={hostname} />
      </Stacked>
    ),
  },
  { title: 'State', cell: server => <ServerStatus server={server} /> },
  { title: 'Bricks', cell: describeBricks },
  { title: 'Version', cell: server => server.version ?? 'Unknown' },
  { title: 'Capacity', width: 240, cell: server => <CapacityBar capacity={server.capacity} /> },
  { cell: server => <ServerActions server={server} /> },
]

export function ServersPage() {
  const servers = useServers()
  const pool = usePool()
  const items = servers.data?.items ?? []
  const own = items.flatMap(server => server.health.problems)
  const problems = serverProblems(own, pool.data?.health.problems ?? [])
  return (
    <Page
      title="Servers"
      subtitle="The members of the pool, and the directories that it may use for bricks"
      actions={
        <>
          <DialogButton variant="default" dialog={<RestartPoolDialog />}>
            Restart processes
          </DialogButton>
          <DialogButton leftSection={<Plus size={16} />} dialog={<ProbeDialog />}>
            Add server
          </DialogButton>
        </>
      }
    >
      <ProblemsPanel problems={problems} />
      <Panel flush title="Pool">
        <Loaded query={servers}>
          {() => <DataTable columns={COLUMNS} rows={items} rowKey={server => server.id} />}
        </Loaded>
      </Panel>
      <StoragePanel />
    </Page>
  )
}
