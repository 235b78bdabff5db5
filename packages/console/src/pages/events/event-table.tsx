/** Events, newest first. */

import type { PoolEvent } from '@ashlar/contract'
import { Group, Text } from '@mantine/core'
import { ScrollText } from 'lucide-react'
import { formatTime } from '../../format.ts'
import { type Column, DataTable } from '../../ui/data-table.tsx'
import { Empty } from '../../ui/empty.tsx'
import { ToneIcon } from '../../ui/notice.tsx'
import { ServerLink } from '../../ui/server-link.tsx'

const COLUMNS: readonly Column<PoolEvent>[] = [
  {
    title: 'Event',
    cell: ({ severity, summary }) => (
      <Group gap="sm" wrap="nowrap" align="flex-start">
        <ToneIcon tone={severity} />
        <Text miw={0}>{summary}</Text>
      </Group>
    ),
  },
  {
    title: 'Recorded on',
    cell: ({ nodeid, server }) => <ServerLink id={nodeid} name={server ?? nodeid.slice(0, 8)} />,
  },
  {
    title: 'Name',
    cell: ({ event }) => (
      <Text ff="monospace" size="xs" c="dimmed">
        {event}
      </Text>
    ),
  },
  { title: 'Time', width: 210, cell: ({ time }) => <Text c="dimmed">{formatTime(time)}</Text> },
]

/** `events` is in glusterd's order: oldest first. */
export function EventTable({ events }: { events: readonly PoolEvent[] }) {
  return (
    <DataTable
      columns={COLUMNS}
      rows={events.toReversed()}
      rowKey={event => event.id}
      empty={<Empty icon={ScrollText} title="No events" />}
    />
  )
}
