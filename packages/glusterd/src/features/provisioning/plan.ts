/** The preview of a volume: its bricks, its usable space and what may fail. It changes nothing. */

import {
  type BrickPlaceView,
  ManagementError,
  type PlanRequest,
  type VolumePlan,
} from '@ashlar/contract'
import { typeOf } from '../../model/volume/topology.ts'
import {
  type Brick,
  distributeCount,
  isArbiter,
  serversOf,
  setWidth,
} from '../../model/volume/volume.ts'
import { PROMPT_MS_MAX } from '../../pool/peer-link.ts'
import { type Filesystem, usableSpace } from '../inventory/capacity.ts'
import type { Inventory } from '../inventory/inventory.ts'
import type { CommandContext } from '../shared/command-context.ts'
import { placeBricks } from '../shared/placement.ts'
import { requireUnusedName } from '../volumes/lifecycle.ts'
import { newVolume } from '../volumes/shape.ts'
import { setWidthOf } from './chooser.ts'
import { LOCATE_PATHS } from './procedures.ts'
import { invalid, type Shape, shapeOf, subvolumesOf } from './shape.ts'
import { Space } from './space.ts'
import { toleranceOf } from './tolerance.ts'

const SHARED_FILESYSTEM = 'Some bricks share a file system, and with it their space and disk.'

/** `reviewed`: the bricks of an earlier plan for the same size. */
export async function planVolume(
  context: CommandContext,
  inventory: Inventory,
  request: PlanRequest,
  reviewed?: readonly BrickPlaceView[],
): Promise<VolumePlan & { readonly onRoot: boolean }> {
  const { pool } = context
  const { name } = request
  requireUnusedName(context, name)
  const shape = shapeOf(request)
  const places = await placesOf(inventory, request, shape, reviewed)
  const bricks = await placeBricks({ volume: name, firstId: 0, bricks: places }, pool)
  const volume = newVolume({ name, ...shape, bricks: places }, bricks, pool.env)
  const filesystems = await locateBricks(context, bricks)
  const known = filesystems.filter(each => each !== undefined)
  const { warnings, ...tolerance } = toleranceOf(volume)
  if (new Set(known.map(({ key }) => key)).size < known.length) warnings.push(SHARED_FILESYSTEM)
  const onRoot = known.some(({ isRoot }) => isRoot)
  if (onRoot) warnings.push('Some bricks are on a root file system, which the volume can fill.')
  const complete = known.length === bricks.length
  if (!complete) warnings.push('Some servers do not reply, so their bricks cannot be created now.')
  const room = complete ? usableSpace(volume, filesystems).volume?.freeBytes : undefined
  const limit = request.limit === true ? request.sizeBytes : undefined
  return {
    name,
    type: typeOf(volume),
    shape,
    distributeCount: distributeCount(volume),
    bricks: bricks.map(({ hostname: host, path, peer }, index) => ({
      host,
      path,
      serverId: peer,
      set: Math.floor(index / setWidth(volume)),
      arbiter: isArbiter(volume, index),
      freeBytes: filesystems[index]?.freeBytes ?? null,
    })),
    usableBytes: room === undefined ? null : Math.min(room, limit ?? room),
    ...tolerance,
    warnings,
    onRoot,
  }
}

async function placesOf(
  inventory: Inventory,
  { name, type, distribute, sizeBytes, bricks }: PlanRequest,
  shape: Shape,
  reviewed: readonly BrickPlaceView[] | undefined,
): Promise<BrickPlaceView[]> {
  if (sizeBytes !== undefined && bricks === undefined) {
    const demand = { shape, subvolumes: subvolumesOf(type, distribute), sizeBytes }
    const space = new Space(await inventory.snapshot())
    return reviewed === undefined ? space.place(name, demand) : space.confirm(reviewed, demand)
  }
  if (sizeBytes !== undefined || bricks === undefined) {
    throw new ManagementError('REQUEST_INVALID', 'Give either sizeBytes or bricks')
  }
  const width = setWidthOf(shape) * (shape.stripe ?? 1)
  if (bricks.length !== width * (distribute ?? Math.ceil(bricks.length / width))) {
    throw invalid(`${bricks.length} bricks do not fit: each subvolume needs ${width}`)
  }
  subvolumesOf(type, bricks.length / width)
  return bricks
}

/** In the order of the bricks, whose directories need not exist. */
export async function locateBricks(
  context: CommandContext,
  bricks: readonly Brick[],
): Promise<((Filesystem & { isRoot: boolean }) | undefined)[]> {
  const on = (server: string): Brick[] => bricks.filter(({ peer }) => peer === server)
  const outcomes = await context.callAll(
    serversOf(bricks),
    LOCATE_PATHS,
    server => ({ paths: on(server).map(({ path }) => path) }),
    PROMPT_MS_MAX,
  )
  return bricks.map(brick => {
    const { reply } = outcomes.find(({ server }) => server === brick.peer) ?? {}
    const found = reply?.filesystems[on(brick.peer).indexOf(brick)]
    return found ? { key: `${brick.peer}/${found.id}`, ...found } : undefined
  })
}
