/** Decides what a growth changes: the size, the quota and the bricks. It does no I/O. */

import type { GrowRequest, GrowthPlan } from '@ashlar/contract'
import { inSets } from '../../model/volume/topology.ts'
import {
  isReplicated,
  isStriped,
  leafCount,
  setWidth,
  stripeWidth,
  type Volume,
} from '../../model/volume/volume.ts'
import { type Filesystem, usableSpace } from '../inventory/capacity.ts'
import type { Snapshot } from '../inventory/snapshot.ts'
import { bytesPerBrick, shareAt } from './chooser.ts'
import type { Shape } from './shape.ts'
import { outdated, Space } from './space.ts'

export interface Growth {
  readonly volume: Volume
  readonly plan: Omit<GrowthPlan, 'expectedMove'>
  /** Those of the volume's bricks, and then those of the new ones. */
  readonly filesystems: readonly (Filesystem | undefined)[]
  /** A new brick is on a root file system. */
  readonly onRoot: boolean
  /**
   * The bytes to allocate on each new brick, if the volume was created from given bricks. Such a
   * volume gets no size, which would allocate the whole disks of those bricks.
   */
  readonly bookings: readonly number[] | undefined
}

/**
 * `limit`: the present hard limit of `/`. Throws SPACE_INSUFFICIENT, or PLAN_OUTDATED if the
 * request has a plan.
 */
export function growthOf(
  snapshot: Snapshot,
  volume: Volume,
  limit: number | undefined,
  request: GrowRequest,
): Growth {
  const { bySizeBytes, distribute, plan: reviewed } = request
  const size = snapshot.volumes.find(({ id }) => id === volume.id)?.sizeBytes ?? null
  const limitBytes = limit === undefined ? undefined : limit + bySizeBytes
  if (reviewed !== undefined) {
    if (size !== null && reviewed.sizeBytes !== size + bySizeBytes)
      throw outdated('The size has changed.')
    if (reviewed.limitBytes !== limitBytes) throw outdated('The quota has changed.')
  }

  const space = new Space(snapshot)
  const shape = shapeOf(volume)
  const subvolumes = { min: distribute ?? 1, max: distribute ?? Infinity }
  const demand = { shape, subvolumes, sizeBytes: bySizeBytes }
  const fits = distribute === undefined && size !== null && space.hasRoom(volume, bySizeBytes)
  const place = (): ReturnType<Space['place']> => {
    if (reviewed === undefined) return fits ? [] : space.place(volume.name, demand)
    if (reviewed.bricks.length > 0) return space.confirm(reviewed.bricks, demand)
    if (fits) return []
    throw outdated('The present bricks no longer have the room.')
  }
  const placed = place()
  const filesystems = space.filesystems(volume, placed)
  const total = usableSpace(volume, filesystems).volume?.totalBytes
  const dataBytes = bytesPerBrick(shape, inSets(placed, leafCount(volume)).length, bySizeBytes)
  return {
    volume,
    plan: {
      sizeBytes: size === null ? (total ?? bySizeBytes) : size + bySizeBytes,
      bricks: placed.map(({ host, path }) => ({ host, path })),
      limitBytes,
      capacityBytes: total === undefined ? null : Math.min(total, limitBytes ?? total),
    },
    filesystems,
    onRoot: placed.some(({ onRoot }) => onRoot),
    bookings:
      size === null
        ? placed.map((_, n) => Math.ceil(dataBytes * shareAt(shape, n % setWidth(volume))))
        : undefined,
  }
}

function shapeOf(volume: Volume): Shape {
  const { replicaCount, arbiterCount, disperseCount, redundancyCount } = volume
  return {
    ...(isStriped(volume) ? { stripe: stripeWidth(volume) } : {}),
    ...(isReplicated(volume) ? { replica: replicaCount } : {}),
    ...(arbiterCount > 0 ? { arbiter: arbiterCount } : {}),
    ...(disperseCount > 0 ? { disperse: disperseCount, redundancy: redundancyCount } : {}),
  }
}
