/**
 * The versions of a volume at which its bricks were exchanged or added. They are extra lines of the bricks'
 * files, which every release of Ashlar preserves. GlusterFS drops them, and they then count as 0.
 */

import type { Brick, Volume } from './volume.ts'

const RESET = 'ashlar-reset'
const GENERATION = 'ashlar-brick-generation'
const GROWTH = 'ashlar-growth'

/** A directory whose record is older has not been part of the volume since that `reset-brick`. */
export function lastReset(brick: Brick): number {
  return versionIn(brick, RESET)
}

export function withReset(brick: Brick, version: number): Brick {
  return withVersion(brick, RESET, version)
}

/** Bricks reject a client whose volfile has a lower number. */
export function brickGeneration(volume: Volume): number {
  return highest(volume, GENERATION)
}

export function withBrickGeneration(volume: Volume, generation: number): Volume {
  return generation === 0 ? volume : onAllBricks(volume, GENERATION, generation)
}

/** A client whose volfile has a lower number lacks subvolumes. */
export function growth(volume: Volume): number {
  return highest(volume, GROWTH)
}

/** For the version of a volume that has new subvolumes. */
export function grown(volume: Volume): Volume {
  return onAllBricks(volume, GROWTH, Math.max(volume.version, growth(volume) + 1))
}

/** For the version of a volume that has new replicas. An older client's writes would miss them without a blame. */
export function widened(volume: Volume): Volume {
  return withBrickGeneration(volume, Math.max(volume.version, brickGeneration(volume) + 1))
}

function highest({ bricks }: Volume, key: string): number {
  return bricks.reduce((found, brick) => Math.max(found, versionIn(brick, key)), 0)
}

/** Every brick carries the number, so that it survives the removal of any. */
function onAllBricks(volume: Volume, key: string, version: number): Volume {
  return { ...volume, bricks: volume.bricks.map(brick => withVersion(brick, key, version)) }
}

function versionIn({ extra }: Brick, key: string): number {
  return Number(extra.find(([name]) => name === key)?.[1]) || 0
}

function withVersion(brick: Brick, key: string, version: number): Brick {
  const others = brick.extra.filter(([name]) => name !== key)
  return { ...brick, extra: [...others, [key, String(version)]] }
}
