/** One server: its problems, figures, bricks, storage and events. */

import type { InventoryBrick, InventoryServer } from '@ashlar/contract'
import { Blocks } from 'lucide-react'
import { useServerBricks, useServers } from '../../api/queries.ts'
import { formatNumber } from '../../format.ts'
import { CapacityBar } from '../../ui/capacity-bar.tsx'
import { type Column, DataTable, Stacked } from '../../ui/data-table.tsx'
import { DialogButton } from '../../ui/dialogs.tsx'
import { Empty } from '../../ui/empty.tsx'
import { Loaded } from '../../ui/loaded.tsx'
import { LogDialog } from '../../ui/log-dialog.tsx'
import { Notice } from '../../ui/notice.tsx'
import { Page } from '../../ui/page.tsx'
import { Panel } from '../../ui/panel.tsx'
import { BricksStat, RawSpaceStat } from '../../ui/pool-stats.tsx'
import { ProblemsPanel } from '../../ui/problems-panel.tsx'
import { Stat, Stats } from '../../ui/stat.tsx'
import { Status } from '../../ui/status.tsx'
import { VolumeLink } from '../../ui/volume-link.tsx'
import { EventsPanel } from '../events/events-page.tsx'
import { brickState } from '../volumes/states.tsx'
import { ServerActions, ServerStatus } from './server-parts.tsx'
import { StoragePanel } from './storage-panel.tsx'

const COLUMNS: readonly Column<InventoryBrick>[] = [
  {
    title: 'Brick',
    cell: ({ path, pid, port }) => (
      <Stacked below={port !== null && `Process ${pid}, port ${port}`}>{path}</Stacked>
    ),
  },
  {
    title: 'Volume',
    cell: ({ volume, set }) => (
      <Stacked below={`Set ${set + 1}`}>
        <VolumeLink name={volume} />
      </Stacked>
    ),
  },
  {
    title: 'State',
    cell: brick => {
      const { tone, label } = brickState(brick)
      return <Status tone={tone}>{label}</Status>
    },
  },
  { title: 'File system', width: 240, cell: brick => <CapacityBar capacity={brick.capacity} /> },
  {
    cell: ({ id, volume, state }) => (
      <DialogButton
        size="xs"
        variant="default"
        disabled={state === 'unknown'}
        dialog={<LogDialog volume={volume} brickId={id} />}
      >
        Log
      </DialogButton>
    ),
  },
]

export function ServerPage({ id }: { id: string }) {
  const servers = useServers()
  const server = servers.data?.items.find(each => each.id === id)
  return (
    <Page
      title={server?.hostname ?? 'Server'}
      badge={server && <ServerStatus server={server} />}
      subtitle={id}
      actions={server && <ServerActions large server={server} />}
    >
      <Loaded query={servers}>
        {() =>
          server === undefined ? (
            <Notice tone="warning">The pool has no such server.</Notice>
          ) : (
            <Sections server={server} />
          )
        }
      </Loaded>
    </Page>
  )
}

function Sections({ server }: { server: InventoryServer }) {
  const { id, health, capacity, version, connected } = server
  const bricks = useServerBricks(id)
  const volumes = bricks.data && new Set(bricks.data.items.map(({ volumeId }) => volumeId))
  const empty = <Empty icon={Blocks} title="The server has no bricks" />
  return (
    <>
      <ProblemsPanel problems={health.problems} />
      <Stats>
        <BricksStat counts={server} />
        <Stat label="Volumes" value={volumes ? formatNumber(volumes.size) : '–'}>
          With a brick on this server
        </Stat>
        <RawSpaceStat capacity={capacity} />
        <Stat label="Version" value={version ?? 'Unknown'}>
          {!connected && 'Version and space are the last known'}
        </Stat>
      </Stats>
      <Panel flush title="Bricks">
        <Loaded query={bricks}>
          {({ items }) => (
            <DataTable columns={COLUMNS} rows={items} rowKey={row => row.id} empty={empty} />
          )}
        </Loaded>
      </Panel>
      <StoragePanel serverId={id} />
      <EventsPanel serverId={id} />
    </>
  )
}
