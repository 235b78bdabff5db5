/** Translates one of the nine volume types and its optional counts into a volume's shape. */

import { ManagementError, type Topology, type VolumePlan, type VolumeType } from '@ashlar/contract'

const DEFAULT_REPLICA = 3
const DEFAULT_DISPERSE = 3
const DEFAULT_STRIPE = 2
/** From this many bricks on, a disperse set has a redundancy of 2 by default. */
const WIDE_DISPERSE = 6

export type Shape = VolumePlan['shape']

/** The children of distribute that a type allows. */
export interface Subvolumes {
  readonly min: number
  readonly max: number
}

/** Throws VOLUME_SHAPE_INVALID for a count that does not fit the type. */
export function shapeOf(topology: Topology): Shape {
  const { type, replica = DEFAULT_REPLICA, arbiter, disperse = DEFAULT_DISPERSE } = topology
  const { stripe = DEFAULT_STRIPE, redundancy = disperse < WIDE_DISPERSE ? 1 : 2 } = topology
  const shape: Shape = {
    ...(type.includes('stripe') ? { stripe } : {}),
    ...(type.includes('replicate') ? { replica } : {}),
    ...(type.endsWith('replicate') && arbiter !== undefined ? { arbiter } : {}),
    ...(type.includes('disperse') ? { disperse, redundancy } : {}),
  }
  for (const count of ['stripe', 'replica', 'arbiter', 'disperse', 'redundancy'] as const) {
    if (topology[count] !== undefined && shape[count] === undefined) {
      throw invalid(`A volume of type ${type} has no ${count} count`)
    }
  }
  if (arbiter !== undefined && replica !== 3) throw invalid('An arbiter needs replica 3')
  if (shape.disperse !== undefined && redundancy * 2 >= disperse) {
    throw invalid(`A redundancy of ${redundancy} needs more than ${redundancy * 2} bricks in a set`)
  }
  return shape
}

/** Throws VOLUME_SHAPE_INVALID if the type does not allow the `given` number. */
export function subvolumesOf(type: VolumeType, given: number | undefined): Subvolumes {
  const min = type.startsWith('distributed-') ? 2 : 1
  const max = type.startsWith('distribute') ? Infinity : 1
  if (given === undefined) return { min, max }
  if (given >= min && given <= max) return { min: given, max: given }
  const allowed = max === 1 ? 'one subvolume' : 'two or more subvolumes'
  throw invalid(`A volume of type ${type} has ${allowed}, not ${given}`)
}

export function invalid(message: string): ManagementError {
  return new ManagementError('VOLUME_SHAPE_INVALID', message)
}
