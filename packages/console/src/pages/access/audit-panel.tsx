/** The latest changes and logins, with their callers. */

import type { AuditEntry } from '@ashlar/contract'
import { Text } from '@mantine/core'
import { ScrollText } from 'lucide-react'
import { useState } from 'react'
import { useAudit } from '../../api/queries.ts'
import { formatTime } from '../../format.ts'
import { type Column, DataTable, Stacked } from '../../ui/data-table.tsx'
import { Empty } from '../../ui/empty.tsx'
import { Loaded } from '../../ui/loaded.tsx'
import { Warnings } from '../../ui/notice.tsx'
import { Panel } from '../../ui/panel.tsx'
import { matches, SearchInput } from '../../ui/search-input.tsx'
import { Status } from '../../ui/status.tsx'

const COLUMNS: readonly Column<AuditEntry>[] = [
  {
    title: 'Request',
    cell: ({ operation, method, url }) => <Stacked below={`${method} ${url}`}>{operation}</Stacked>,
  },
  { title: 'Volume', cell: ({ volume = '–' }) => volume },
  {
    title: 'Caller',
    cell: ({ caller, address }) => <Stacked below={address}>{caller ?? 'Unknown'}</Stacked>,
  },
  {
    title: 'Status',
    cell: ({ status }) => <Status tone={status < 400 ? 'ok' : 'critical'}>{status}</Status>,
  },
  { title: 'Time', width: 210, cell: ({ time }) => <Text c="dimmed">{formatTime(time)}</Text> },
]

export function AuditPanel() {
  const audit = useAudit()
  const [search, setSearch] = useState('')
  const found = ({ operation, url, volume, caller }: AuditEntry) =>
    matches(search, operation, url, volume, caller ?? undefined)
  return (
    <>
      <Warnings of={audit.data?.warnings} />
      <Panel
        flush
        title="Audit log"
        actions={<SearchInput label="Search the audit log" value={search} onChange={setSearch} />}
      >
        <Loaded query={audit}>
          {({ entries }) => (
            <DataTable
              key={search}
              columns={COLUMNS}
              rows={entries.filter(found)}
              rowKey={(_entry, index) => index}
              empty={<Empty icon={ScrollText} title="No entries" />}
            />
          )}
        </Loaded>
      </Panel>
    </>
  )
}
