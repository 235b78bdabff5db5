/** How many more disks or servers a volume can lose. */

import { inSets, isAvailable } from '../../model/volume/topology.ts'
import { setWidth, type Volume } from '../../model/volume/volume.ts'

export interface Member {
  /** Bricks with the same domain fail together. */
  readonly domain: string
  readonly online: boolean
  /** Null if the brick's heal index cannot be read. */
  readonly pendingHeals: number | null
}

/** The worst case over all sets. `members` are in the order of the volume's bricks. */
export function marginOf(volume: Volume, members: readonly Member[]): number {
  return Math.min(...inSets(members, setWidth(volume)).map(set => setMargin(volume, set)))
}

function setMargin(volume: Volume, set: readonly Member[]): number {
  // Such a brick may be the only source of a file.
  if (set.some(({ online, pendingHeals }) => online && pendingHeals === null)) return 0
  const isSource = ({ pendingHeals }: Member): boolean => (pendingHeals ?? 0) > 0
  // A source lists the pending heals, and a sink does not. If all that are up list some, any may be a sink.
  const healing = set.some(isSource)
  const good = set.filter(each => each.online && (!healing || isSource(each)))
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
