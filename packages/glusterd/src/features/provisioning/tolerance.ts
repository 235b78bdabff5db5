/** What may fail in a planned volume, and what its operator should know before creating it. */

import type { VolumePlan } from '@ashlar/contract'
import { inSets, isAvailable } from '../../model/volume/topology.ts'
import {
  type Brick,
  isStriped,
  serversOf,
  setWidth,
  type Volume,
} from '../../model/volume/volume.ts'

export function toleranceOf(
  volume: Volume,
): Pick<VolumePlan, 'tolerates' | 'summary' | 'warnings'> {
  const width = setWidth(volume)
  const sets = inSets(volume.bricks, width)
  // The first brick breaks a tie of quorum, so the worst case is that the first ones fail.
  const survives = (failed: number): boolean =>
    isAvailable(
      volume,
      Array.from({ length: width }, (_, index) => index >= failed),
    )
  let bricks = 0
  while (survives(bricks + 1)) bricks++
  const servers = Math.min(...sets.map(set => serversTolerated(set, bricks)))

  const warnings = []
  if (volume.replicaCount === 2) {
    warnings.push(
      'Two replicas have no quorum, and risk split-brain. Prefer replica 3 or an arbiter.',
    )
  }
  if (sets.some(set => serversOf(set).length < width)) {
    warnings.push('Some bricks of a set are on one server, and fail together.')
  }
  if (isStriped(volume)) warnings.push('GlusterFS clients from version 6 on cannot mount it.')
  return { tolerates: { bricks, servers }, summary: summaryOf(volume, bricks, servers), warnings }
}

/** The servers with the most bricks of the set fail first. */
function serversTolerated(set: readonly Brick[], bricksTolerated: number): number {
  const counts = serversOf(set).map(server => set.filter(({ peer }) => peer === server).length)
  let failed = 0
  return counts.sort((a, b) => b - a).filter(count => (failed += count) <= bricksTolerated).length
}

function summaryOf(volume: Volume, bricks: number, servers: number): string {
  if (bricks === 0) {
    const lost = isStriped(volume) ? 'every file of its stripe' : 'its files'
    return `Nothing may fail: the loss of a brick loses ${lost}.`
  }
  const counted = (count: number, noun: string): string =>
    `${count} ${noun}${count === 1 ? '' : 's'}`
  const ofServers = servers === 0 ? 'but no whole server' : `or any ${counted(servers, 'server')}`
  return `Any ${counted(bricks, 'brick')} of each set may fail, ${ofServers}.`
}
