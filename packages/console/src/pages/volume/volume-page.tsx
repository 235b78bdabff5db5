/** One volume, with tabs for its summary, heals, snapshots, integrity, clients, shares, quota, options and events. */

import type { InventoryVolume } from '@ashlar/contract'
import { Stack, Tabs } from '@mantine/core'
import { Redirect, useLocation } from 'wouter'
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

const TABS = {
  summary: 'Summary',
  healing: 'Healing',
  snapshots: 'Snapshots',
  'geo-replication': 'Geo-replication',
  integrity: 'Integrity',
  clients: 'Clients',
  shares: 'Shares',
  quota: 'Quota',
  options: 'Options',
  events: 'Events',
}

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
  const tabs = Object.entries(TABS).filter(([key]) => key !== 'healing' || hasRedundancy(volume))
  if (!tabs.some(([key]) => key === tab)) return <Redirect to={volumePath(name)} replace />
  return (
    <Tabs value={tab} onChange={open} keepMounted={false}>
      <Tabs.List mb="lg">
        {tabs.map(([key, title]) => (
          <Tabs.Tab key={key} value={key}>
            {title}
          </Tabs.Tab>
        ))}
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
