/** Decides whether the console offers a heal. */

import type { InventoryVolume } from '@ashlar/contract'

/** Why a heal would do nothing now: no brick is online, or every set with entries lacks one. */
export function healObstacle({ sets }: InventoryVolume): string | undefined {
  if (sets.every(({ bricks }) => bricks.every(({ state }) => state !== 'online')))
    return 'No brick is online.'
  const missing = sets
    .filter(({ bricks }) => bricks.some(({ pendingHeals }) => (pendingHeals ?? 0) > 0))
    .map(({ bricks }) => bricks.find(({ state }) => state !== 'online'))
  if (missing.includes(undefined)) return undefined
  const problem = missing[0]?.health.problems[0]
  return (problem?.cause ?? problem)?.reason
}
