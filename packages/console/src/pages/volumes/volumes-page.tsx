/** All volumes. glusterd searches and pages them; only their protection is read for the whole pool. */

import type { HealthState, InventoryVolume, VolumeProtection } from '@ashlar/contract'
import { SegmentedControl } from '@mantine/core'
import { useDebouncedValue } from '@mantine/hooks'
import { Database, SearchX } from 'lucide-react'
import { useState } from 'react'
import { useProtection, useVolumes } from '../../api/queries.ts'
import { count } from '../../format.ts'
import { type Column, DataTable, PAGE_SIZE, pageCount, Stacked } from '../../ui/data-table.tsx'
import { Empty } from '../../ui/empty.tsx'
import { Loaded } from '../../ui/loaded.tsx'
import { Page } from '../../ui/page.tsx'
import { Panel } from '../../ui/panel.tsx'
import { SearchInput } from '../../ui/search-input.tsx'
import { VolumeLink } from '../../ui/volume-link.tsx'
import { describeTopology, VOLUME_TYPES } from '../../volume-types.ts'
import { ProtectionCell } from '../protection/protection-status.tsx'
import { CreateVolumeButton } from './create-volume-button.tsx'
import { BrickGlyphs, VolumeStatus } from './states.tsx'
import { UsableSpaceBar } from './usable-space.tsx'

const TYPING_PAUSE_MS = 150

const columnsWith = (protection: readonly VolumeProtection[] = []): Column<InventoryVolume>[] => [
  { title: 'Name', cell: volume => <VolumeLink name={volume.name} /> },
  { title: 'State', cell: volume => <VolumeStatus volume={volume} /> },
  {
    title: 'Protection',
    cell: ({ id }) => <ProtectionCell of={protection.find(each => each.volumeId === id)} />,
  },
  {
    title: 'Type',
    cell: volume => (
      <Stacked below={describeTopology(volume)}>{VOLUME_TYPES[volume.type].label}</Stacked>
    ),
  },
  { title: 'Bricks', width: 240, cell: volume => <BrickGlyphs volume={volume} /> },
  { title: 'Usable space', width: 240, cell: volume => <UsableSpaceBar volume={volume} /> },
]

const FILTERS: { value: HealthState | 'all'; label: string }[] = [
  { value: 'all', label: 'All' },
  { value: 'warning', label: 'Warning' },
  { value: 'critical', label: 'Critical' },
]

export function VolumesPage() {
  const [typed, setTyped] = useState('')
  const [search] = useDebouncedValue(typed.trim(), TYPING_PAUSE_MS)
  const [filter, setFilter] = useState<HealthState | 'all'>('all')
  const [number, setNumber] = useState(1)
  const health = filter === 'all' ? undefined : filter
  const volumes = useVolumes({ search, health, offset: (number - 1) * PAGE_SIZE, limit: PAGE_SIZE })
  const protection = useProtection()
  const total = volumes.data?.total
  // The last page has been emptied by deletions or by a change of health.
  if (total !== undefined && number > pageCount(total)) setNumber(pageCount(total))

  const empty =
    search === '' && health === undefined ? (
      <Empty icon={Database} title="No volumes yet">
        A volume joins directories on the servers into one file system that clients mount.
      </Empty>
    ) : (
      <Empty icon={SearchX} title="No volume matches" />
    )
  const filters = (
    <>
      <SearchInput
        label="Search volumes"
        value={typed}
        onChange={text => {
          setTyped(text)
          setNumber(1)
        }}
      />
      <SegmentedControl
        aria-label="Health"
        data={FILTERS}
        value={filter}
        onChange={value => {
          setFilter(value)
          setNumber(1)
        }}
      />
    </>
  )
  return (
    <Page
      title="Volumes"
      subtitle="The file systems that the pool serves"
      actions={<CreateVolumeButton />}
    >
      <Panel
        flush
        title={total === undefined ? 'Volumes' : count(total, 'volume')}
        description="Without a quota, used space is that of the disks, so volumes on the same disks show the same use."
        actions={filters}
      >
        <Loaded query={volumes}>
          {page => (
            <DataTable
              columns={columnsWith(protection.data)}
              rows={page.items}
              rowKey={volume => volume.id}
              paging={{ number, total: page.total, onChange: setNumber }}
              empty={empty}
            />
          )}
        </Loaded>
      </Panel>
    </Page>
  )
}
