/** The latest events of the pool, of one volume or of one server, with a search. */

import { Switch } from '@mantine/core'
import { useState } from 'react'
import { useEvents } from '../../api/queries.ts'
import { useCheck } from '../../ui/fields.tsx'
import { Loaded } from '../../ui/loaded.tsx'
import { Page } from '../../ui/page.tsx'
import { Panel } from '../../ui/panel.tsx'
import { matches, SearchInput } from '../../ui/search-input.tsx'
import { EventTable } from './event-table.tsx'

export function EventsPage() {
  return (
    <Page title="Events" subtitle="Changes and failures on all servers">
      <EventsPanel />
    </Page>
  )
}

export function EventsPanel({ volume, serverId }: { volume?: string; serverId?: string }) {
  const query = useEvents(volume)
  const [search, setSearch] = useState('')
  const onlyProblems = useCheck()
  const filters = (
    <>
      <Switch label="Only problems" mr="sm" {...onlyProblems} />
      <SearchInput label="Search events" value={search} onChange={setSearch} />
    </>
  )
  return (
    <Panel flush title="Latest events" actions={filters}>
      <Loaded query={query}>
        {({ events }) => (
          <EventTable
            key={search}
            events={events
              .filter(
                ({ nodeid, message }) =>
                  serverId === undefined || [nodeid, message['uuid']].includes(serverId),
              )
              .filter(({ severity }) => severity !== 'info' || !onlyProblems.checked)
              .filter(({ summary, event, server }) => matches(search, summary, event, server))}
          />
        )}
      </Loaded>
    </Panel>
  )
}
