/** The states of volumes and bricks, as words and colours. */

import type { InventoryBrick, InventoryVolume } from '@ashlar/contract'
import { HealthStatus, Status, type Tone } from '../../ui/status.tsx'

const GLYPHS_MAX = 24

export function brickState({ state, health }: InventoryBrick): { tone: Tone; label: string } {
  if (state === 'offline') return { tone: 'critical', label: 'Offline' }
  if (state === 'unknown') return { tone: 'critical', label: 'Unreachable' }
  if (state === 'stopped') return { tone: 'neutral', label: 'Stopped' }
  return { tone: health.state, label: 'Online' }
}

export function VolumeStatus({ volume: { status, health } }: { volume: InventoryVolume }) {
  if (status === 'started') return <HealthStatus state={health.state} />
  return <Status tone="neutral">{status === 'created' ? 'Not started' : 'Stopped'}</Status>
}

/** A square for each brick, grouped by set. A large volume shows its first sets. */
export function BrickGlyphs({ volume: { sets, status } }: { volume: InventoryVolume }) {
  const bricks = sets.flatMap(set => set.bricks)
  const online = bricks.filter(brick => brick.state === 'online').length
  const label =
    status === 'started' ? `${online} of ${bricks.length} bricks online` : 'The bricks are stopped'
  const shown = sets.slice(0, Math.ceil((GLYPHS_MAX * sets.length) / bricks.length))
  return (
    <div className="brick-glyphs" role="img" aria-label={label} title={label}>
      {shown.map((set, index) => (
        <span key={index}>
          {set.bricks.map(brick => (
            <i key={brick.id} data-tone={brickState(brick).tone} />
          ))}
        </span>
      ))}
      {shown.length < sets.length && '…'}
    </div>
  )
}
