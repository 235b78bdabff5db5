/** One volume, with tabs for its summary, heals, snapshots, integrity, clients, shares, quota, options and events. */

import type { InventoryVolume } from '@ashlar/contract'
import { Stack, Tabs } from '@mantine/core'
import { useLocation } from 'wouter'
import { useVolume } from '../../api/queries.ts'
import { Loaded } from '../../ui/loaded.tsx'
import { Page } from '../../ui/page.tsx'
import { volumePath } from '../../ui/volume-link.tsx'
import { describeTopology, hasRedundancy, VOLUME_TYPES } from '../../volume-types.ts'
import { EventsPanel } from '../events/events-page.tsx'
import { GeoReplicationPanel } from '../geo-replication/geo-replication-panel.tsx'
import { HealPanel } from '../healing/heal-panel.tsx'
import { BitrotPanel } from '../integrity/bitrot-panel.tsx'
import { CheckPanel } from '../integrity/check-panel.tsx'
import { VolumeOptions } from '../options/volume-options.tsx'
import { SchedulePanel } from '../snapshots/schedule-panel.tsx'
import { SnapshotSettingsPanel } from '../snapshots/settings-panel.tsx'
import { SnapshotsPanel } from '../snapshots/snapshots-panel.tsx'
import { VolumeStatus } from '../volumes/states.tsx'
import { BrickActivityPanel } from './activity-tables.tsx'
import { ConnectionsPanel } from './connections-panel.tsx'
import { QuotaPanel } from './quota-panel.tsx'
import { SharesPanel } from './shares-panel.tsx'
import { Summary } from './summary.tsx'
import { VolumeActions } from './volume-actions.tsx'

export function VolumePage({ name, tab = 'summary' }: { name: string; tab: string | undefined }) {
  const query = useVolume(name)
  const volume = query.data
  return (
    <Page
      title={name}
      badge={volume && <VolumeStatus volume={volume} />}
      subtitle={volume && `${VOLUME_TYPES[volume.type].label} volume, ${describeTopology(volume)}`}
      actions={volume && <VolumeActions volume={volume} />}
    >
      <Loaded query={query}>{data => <Sections volume={data} tab={tab} />}</Loaded>
    </Page>
  )
}

function Sections({ volume, tab }: { volume: InventoryVolume; tab: string }) {
  const [, navigate] = useLocation()
  const { name } = volume
  const open = (next: string | null) =>
    navigate(volumePath(name, next === 'summary' ? undefined : (next ?? undefined)))
  return (
    <Tabs value={tab} onChange={open} keepMounted={false}>
      <Tabs.List mb="lg">
        <Tabs.Tab value="summary">Summary</Tabs.Tab>
        {hasRedundancy(volume) && <Tabs.Tab value="healing">Healing</Tabs.Tab>}
        <Tabs.Tab value="snapshots">Snapshots</Tabs.Tab>
        <Tabs.Tab value="geo-replication">Geo-replication</Tabs.Tab>
        <Tabs.Tab value="integrity">Integrity</Tabs.Tab>
        <Tabs.Tab value="clients">Clients</Tabs.Tab>
        <Tabs.Tab value="shares">Shares</Tabs.Tab>
        <Tabs.Tab value="quota">Quota</Tabs.Tab>
        <Tabs.Tab value="options">Options</Tabs.Tab>
        <Tabs.Tab value="events">Events</Tabs.Tab>
      </Tabs.List>
      <Tabs.Panel value="summary">
        <Summary volume={volume} />
      </Tabs.Panel>
      <Tabs.Panel value="healing">
        <HealPanel volume={volume} />
      </Tabs.Panel>
      <Tabs.Panel value="snapshots">
        <Stack>
          <SchedulePanel volume={name} />
          <SnapshotsPanel volume={volume} />
          <SnapshotSettingsPanel volume={name} />
        </Stack>
      </Tabs.Panel>
      <Tabs.Panel value="geo-replication">
        <GeoReplicationPanel name={name} />
      </Tabs.Panel>
      <Tabs.Panel value="integrity">
        <Stack>
          <BitrotPanel volume={volume} />
          <CheckPanel volume={volume} />
        </Stack>
      </Tabs.Panel>
      <Tabs.Panel value="clients">
        <Stack>
          <ConnectionsPanel volume={volume} />
          {volume.status === 'started' && <BrickActivityPanel name={name} />}
        </Stack>
      </Tabs.Panel>
      <Tabs.Panel value="shares">
        <SharesPanel volume={volume} />
      </Tabs.Panel>
      <Tabs.Panel value="quota">
        <QuotaPanel volume={volume} />
      </Tabs.Panel>
      <Tabs.Panel value="options">
        <VolumeOptions name={name} />
      </Tabs.Panel>
      <Tabs.Panel value="events">
        <EventsPanel volume={name} />
      </Tabs.Panel>
    </Tabs>
  )
}
