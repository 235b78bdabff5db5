/** Job: one seed to simulate, and the part of its result that a report needs. */

import type { Via } from '../mount/habits.ts'
import { SHAPE_NAMES } from '../shapes.ts'
import type { Simulation } from '../simulate.ts'

export const ALL_SHAPES = [...SHAPE_NAMES, 'geo-replication'] as const
export type AnyShape = (typeof ALL_SHAPES)[number]

export interface Job {
  readonly seed: number
  /** By default the seed chooses these. */
  readonly shape?: AnyShape | undefined
  readonly via?: Via | undefined
}

export type Outcome = Job & Omit<Simulation, 'lines'>

/** Imports the product only now, so that a measurement of coverage can begin first. */
export async function simulateJob({ seed, shape, via }: Job): Promise<Simulation> {
  if (shape !== 'geo-replication')
    return (await import('../simulate.ts')).simulate(seed, { shape, via })
  return (await import('../geo/session.ts')).simulateGeoReplication(seed)
}

export async function outcomeOf(job: Job): Promise<Outcome> {
  const { lines: _, ...result } = await simulateJob(job)
  return { ...job, ...result }
}

export function commandOf({ seed, shape, via }: Job): string {
  return `npm run simulate -- --seed ${seed}${shape === undefined ? '' : ` --shape ${shape}`}${via === undefined ? '' : ` --via ${via}`}`
}
