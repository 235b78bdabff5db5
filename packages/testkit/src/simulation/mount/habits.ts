/** What a seed decides if its programs use mounts. These choices have their own random streams, and change no other. */

import type { BridgeOptions } from '@ashlar/fuse'
import { SeededRandom } from '../../seeded-random.ts'

/** The interface through which the programs of a seed reach the volume. */
export const VIAS = ['bridge', 'library'] as const
export type Via = (typeof VIAS)[number]

export interface MountPlan {
  readonly options: BridgeOptions
  /** Files of a few KiB must have several pages. */
  readonly pageBytes: number
}

export interface MountHabits {
  /** The share of operations and writes after which a program runs a child process. */
  readonly forkShare: number
  /** The share of blocking lock requests that have a timeout. */
  readonly alarmShare: number
  /** A process is killed if a call takes one to three times as long. */
  readonly killAfterMs: number | undefined
  /** In each round. */
  readonly handovers: number
  /** The graph switches in each round that has no command. */
  readonly switches: number
}

export function viaOf(seed: number): Via {
  return new SeededRandom(seed, 'via').pick(VIAS)
}

export function mountPlanOf(seed: number, cellBytes: number): MountPlan {
  const rng = new SeededRandom(seed, 'mount')
  return {
    pageBytes: cellBytes * rng.pick([1, 4, 16]),
    options: {
      backgroundQueueLength: rng.pick([1, 2, 64]),
      ...(rng.chance(0.15) && { lruLimit: 2 }),
      ...(rng.chance(0.15) && { attributeTimeout: 1, entryTimeout: 1 }),
    },
  }
}

export function mountHabitsOf(seed: number): MountHabits {
  const rng = new SeededRandom(seed, 'mount habits')
  return {
    forkShare: rng.pick([0.02, 0.1, 0.4]),
    alarmShare: rng.pick([0.05, 0.5]),
    killAfterMs: rng.pick([undefined, undefined, 1000, 8000]),
    handovers: rng.pick([0, 0, 0, 1, 2]),
    switches: rng.pick([0, 0, 0, 1, 2]),
  }
}
