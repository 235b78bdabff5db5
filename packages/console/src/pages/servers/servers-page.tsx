/** The servers of the pool, and the storage registered on them. */

import type { InventoryServer } from '@ashlar/contract'
import { Plus } from 'lucide-react'
import { useServers } from '../../api/queries.ts'
import { ActionMenu } from '../../ui/action-menu.tsx'
import { CapacityBar } from '../../ui/capacity-bar.tsx'
import { type Column, DataTable, Stacked } from '../../ui/data-table.tsx'
import { DialogButton } from '../../ui/dialogs.tsx'
import { Loaded } from '../../ui/loaded.tsx'
import { Page } from '../../ui/page.tsx'
import { Panel } from '../../ui/panel.tsx'
import { ProblemsPanel } from '../../ui/problems-panel.tsx'
import { HealthStatus, Status } from '../../ui/status.tsx'
import {
  BeginMaintenanceDialog,
  DetachDialog,
  EndMaintenanceDialog,
  ProbeDialog,
  RestartPoolDialog,
} from './server-dialogs.tsx'
import { StoragePanel } from './storage-panel.tsx'

const COLUMNS: readonly Column<InventoryServer>[] = [
  {
    title: 'Server',
    cell: ({ hostname, id, local }) => (
      <Stacked below={id}>{local ? `${hostname} (this server)` : hostname}</Stacked>
    ),
  },
  {
    title: 'State',
    cell: ({ connected, maintenance, health }) => {
      if (maintenance) return <Status tone="info">Maintenance</Status>
      return connected ? (
        <HealthStatus state={health.state} />
      ) : (
        <Status tone="critical">Down</Status>
      )
    },
  },
  { title: 'Bricks online', cell: server => `${server.bricksOnline} of ${server.bricks}` },
  { title: 'Version', cell: server => server.version ?? 'Unknown' },
  { title: 'Capacity', width: 240, cell: server => <CapacityBar capacity={server.capacity} /> },
  {
    cell: server => (
      <ActionMenu
        label={`Actions for ${server.hostname}`}
        actions={[
          server.maintenance
            ? { label: 'End maintenance', dialog: <EndMaintenanceDialog server={server} /> }
            : { label: 'Begin maintenance', dialog: <BeginMaintenanceDialog server={server} /> },
          { label: 'Detach', dialog: <DetachDialog server={server} />, disabled: server.local },
        ]}
      />
    ),
  },
]

export function ServersPage() {
  const servers = useServers()
  const items = servers.data?.items ?? []
  const problems = items
    .flatMap(server => server.health.problems)
    .toSorted((a, b) => Number(b.severity === 'critical') - Number(a.severity === 'critical'))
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
