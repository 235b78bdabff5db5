/** The volumes that have pending heals or split-brains. */

import type { InventoryVolume } from '@ashlar/contract'
import { HeartPulse } from 'lucide-react'
import { useVolumes } from '../../api/queries.ts'
import { count, formatNumber } from '../../format.ts'
import { type Column, DataTable } from '../../ui/data-table.tsx'
import { Empty } from '../../ui/empty.tsx'
import { Loaded } from '../../ui/loaded.tsx'
import { Notice } from '../../ui/notice.tsx'
import { Page } from '../../ui/page.tsx'
import { Panel } from '../../ui/panel.tsx'
import { Status } from '../../ui/status.tsx'
import { VolumeLink } from '../../ui/volume-link.tsx'
import { BrickGlyphs, VolumeStatus } from '../volumes/states.tsx'

/** Of each health state. */
const VOLUMES_MAX = 100

const COLUMNS: readonly Column<InventoryVolume>[] = [
  { title: 'Volume', cell: volume => <VolumeLink name={volume.name} tab="healing" /> },
  { title: 'State', cell: volume => <VolumeStatus volume={volume} /> },
  { title: 'Bricks', cell: volume => <BrickGlyphs volume={volume} /> },
  { title: 'Pending heals', cell: volume => formatNumber(volume.pendingHeals) },
  {
    title: 'Split-brain',
    cell: ({ splitBrains }) =>
      splitBrains === 0 ? (
        'None'
      ) : (
        <Status tone="critical">{count(splitBrains, 'entry', 'entries')}</Status>
      ),
  },
]

export function HealingPage() {
  const critical = useVolumes({ health: 'critical', limit: VOLUMES_MAX })
  const warning = useVolumes({ health: 'warning', limit: VOLUMES_MAX })
  const pages = [critical.data, warning.data].filter(page => page !== undefined)
  // A volume that has just changed its state can be in both replies.
  const unhealthy = new Map(pages.flatMap(page => page.items.map(item => [item.id, item])))
  const rows = [...unhealthy.values()].filter(each => each.pendingHeals + each.splitBrains > 0)
  const empty = (
    <Empty icon={HeartPulse} title="Nothing to heal">
      A volume appears here while one of its bricks has missed changes.
    </Empty>
  )
  return (
    <Page title="Healing" subtitle="Volumes with pending heals or split-brains">
      {pages.some(page => page.total > VOLUMES_MAX) && (
        <Notice tone="warning">
          More than {VOLUMES_MAX} volumes are unhealthy, so this list may be incomplete.
        </Notice>
      )}
      <Panel flush title="Volumes">
        <Loaded query={critical.isSuccess ? warning : critical}>
          {() => <DataTable columns={COLUMNS} rows={rows} rowKey={row => row.id} empty={empty} />}
        </Loaded>
      </Panel>
    </Page>
  )
}
