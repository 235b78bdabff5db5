/** The present load of a volume: each client once, the busiest first, and each brick. */

import type { BrickActivity, ClientActivity, Load } from '@ashlar/contract'
import { Stack } from '@mantine/core'
import { useActivity } from '../../api/queries.ts'
import { formatNumber, formatRate } from '../../format.ts'
import { type Column, DataTable, Stacked } from '../../ui/data-table.tsx'
import { Loaded } from '../../ui/loaded.tsx'
import { Notice } from '../../ui/notice.tsx'
import { Panel } from '../../ui/panel.tsx'
import { Status } from '../../ui/status.tsx'

const LOAD_COLUMNS: readonly Column<Load>[] = [
  {
    title: 'Operations',
    width: 120,
    cell: load => `${formatNumber(Math.ceil(load.operationsPerSecond))}/s`,
  },
  { title: 'Read', width: 120, cell: load => formatRate(load.readBytesPerSecond) },
  { title: 'Written', width: 120, cell: load => formatRate(load.writtenBytesPerSecond) },
  {
    title: 'Latency',
    width: 110,
    cell: ({ latencyMs: ms }) => (ms === null ? '–' : `${ms.toFixed(ms < 10 ? 2 : 0)} ms`),
  },
  { title: 'Pending', width: 100, cell: ({ pending }) => formatNumber(pending) },
]

const CLIENT_COLUMNS: readonly Column<ClientActivity>[] = [
  {
    title: 'Client',
    cell: ({ address, host, process, pid }) => (
      <Stacked below={[process, pid !== null && `pid ${pid}`, host].filter(Boolean).join(', ')}>
        {address}
      </Stacked>
    ),
  },
  {
    title: 'Connection',
    cell: ({ certificateName: name }) => (
      <Stacked below={name}>
        <Status tone={name === undefined ? 'neutral' : 'ok'}>
          {name === undefined ? 'Cleartext' : 'Encrypted'}
        </Status>
      </Stacked>
    ),
  },
  ...LOAD_COLUMNS,
]

const BRICK_COLUMNS: readonly Column<BrickActivity>[] = [
  { title: 'Brick', cell: ({ host, path }) => <Stacked below={path}>{host}</Stacked> },
  ...LOAD_COLUMNS,
]

export function ClientActivityTable({ name }: { name: string }) {
  return (
    <Loaded query={useActivity(name)}>
      {({ clients }) => (
        <DataTable
          columns={CLIENT_COLUMNS}
          rows={clients}
          rowKey={({ id }) => id}
          empty="No client is connected."
        />
      )}
    </Loaded>
  )
}

/** It shares its request with the table of the clients, which shows a failure. */
export function BrickActivityPanel({ name }: { name: string }) {
  const { data } = useActivity(name)
  if (data === undefined) return null
  return (
    <Stack>
      {data.warnings?.map(warning => (
        <Notice key={warning} tone="warning">
          {warning}
        </Notice>
      ))}
      <Panel
        flush
        title="Load of the bricks"
        description="Latency is the time inside a brick. A write counts once on each brick that gets it."
      >
        <DataTable
          columns={BRICK_COLUMNS}
          rows={data.bricks}
          rowKey={({ host, path }) => `${host}:${path}`}
        />
      </Panel>
    </Stack>
  )
}
