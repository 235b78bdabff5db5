/** How many more disks or servers a volume can lose. */

import { inSets, isAvailable } from '../../model/volume/topology.ts'
import { setWidth, type Volume } from '../../model/volume/volume.ts'

export interface Member {
  /** Bricks with the same domain fail together. */
  readonly domain: string
  readonly online: boolean
  readonly pendingHeals: number
}

/** The worst case over all sets. `members` are in the order of the volume's bricks. */
export function marginOf(volume: Volume, members: readonly Member[]): number {
  return Math.min(...inSets(members, setWidth(volume)).map(set => setMargin(volume, set)))
}

function setMargin(volume: Volume, set: readonly Member[]): number {
  // A source lists the pending heals, and a sink does not. If all that are up list some, any may be a sink.
  const healing = set.some(({ pendingHeals }) => pendingHeals > 0)
  const good = set.filter(({ online, pendingHeals }) => online && (!healing || pendingHeals > 0))
  if (healing && good.length === set.filter(({ online }) => online).length) return 0
  const sizeOf = (domain: string): number => good.filter(each => each.domain === domain).length
  const largest = good.map(({ domain }) => domain).sort((a, b) => sizeOf(b) - sizeOf(a))
  // The first brick breaks a tie of quorum, so its loss can be worse than that of a larger domain.
  const orders = [largest, [good[0]?.domain, ...largest]].map(order => [...new Set(order)])
  const survives = (failed: readonly unknown[]): boolean =>
    isAvailable(
      volume,
      set.map(each => good.includes(each) && !failed.includes(each.domain)),
    )
  let count = 0
  while (orders.every(order => survives(order.slice(0, count + 1)))) count++
  return count
}
