/**
 * Requests that change the bricks of a volume.
 */

import * as z from 'zod'
import { jobView } from './jobs.ts'
import { tagged } from './operation.ts'
import { volumeView } from './volume.ts'

/** A directory of a server. */
export const brickPlace = z.object({ host: z.string().min(1), path: z.string().startsWith('/') })
export type BrickPlaceView = z.infer<typeof brickPlace>

/** Gives up a working brick even if the rest of its set lacks some of its data. */
const acceptDataLoss = z.boolean().optional()

/** Bricks to add: whole sets or, if `replica` is raised, further replicas for each set. */
export const addBricksRequest = z.object({
  /** If given, it must be the volume's stripe count. */
  stripe: z.number().int().min(2).optional(),
  bricks: z.array(brickPlace).min(1),
  replica: z.number().int().min(2).optional(),
  arbiter: z.number().int().min(1).max(1).optional(),
  /** Skips the checks that GlusterFS's `force` skips. */
  force: z.boolean().default(false),
})
export type AddBricksRequest = z.input<typeof addBricksRequest>

/** Bricks to remove: whole sets or, if `replica` is lowered, replicas from each set. */
export const removeBricksRequest = z.object({
  bricks: z.array(brickPlace).min(1),
  replica: z.number().int().min(1).optional(),
  /** GlusterFS's steps. `force` removes the bricks immediately and migrates no data. */
  step: z.enum(['start', 'stop', 'status', 'commit', 'force']),
  acceptDataLoss,
})
export type RemoveBricksRequest = z.input<typeof removeBricksRequest>

/** The volume, and after `start`, `status` or `stop` the job that moves its data. */
export const volumeWithJob = volumeView.extend({ job: jobView.optional() })
export type VolumeWithJob = z.infer<typeof volumeWithJob>

const brickPair = z.object({ brick: brickPlace, replacement: brickPlace })

/** An empty brick takes the place of another. */
export const replaceBrickRequest = brickPair.extend({ acceptDataLoss })
export type ReplaceBrickRequest = z.input<typeof replaceBrickRequest>

/** A brick is taken down (`start`), and comes back empty at the same place (`commit`). */
export const resetBrickRequest = z.object({
  brick: brickPlace,
  step: z.enum(['start', 'commit']),
  /** For `commit`; the same as `brick`. */
  replacement: brickPlace.optional(),
  /** For `commit`: accept a directory that is not empty, or whose disk is not mounted. */
  force: z.boolean().default(false),
  acceptDataLoss,
})
export type ResetBrickRequest = z.input<typeof resetBrickRequest>

/** A brick is copied to `replacement` while it is in use. `start` also resumes. */
export const moveBrickRequest = brickPair.extend({
  step: z.enum(['start', 'pause', 'abort', 'status', 'commit']),
  /** With `start`: accept a mount point, or a directory on the root file system. */
  force: z.boolean().default(false),
})
export type MoveBrickRequest = z.input<typeof moveBrickRequest>

export const BRICK_OPERATIONS = tagged('volumes', {
  addBricks: {
    method: 'POST',
    path: '/v1/volumes/:name/bricks',
    summary: 'Adds bricks: whole sets, or more replicas.',
    body: addBricksRequest,
    reply: volumeView,
  },
  removeBricks: {
    method: 'POST',
    path: '/v1/volumes/:name/bricks/remove',
    summary: 'Drains and removes whole sets of bricks, or removes replicas that no heal needs.',
    body: removeBricksRequest,
    reply: volumeWithJob,
  },
  replaceBrick: {
    method: 'POST',
    path: '/v1/volumes/:name/bricks/replace',
    summary: 'Puts an empty brick in the place of one that no heal needs; it is healed.',
    body: replaceBrickRequest,
    reply: volumeView,
  },
  moveBrick: {
    method: 'POST',
    path: '/v1/volumes/:name/bricks/move',
    summary: 'Moves a brick with its data while the volume is in use, as a job.',
    body: moveBrickRequest,
    reply: volumeWithJob,
  },
  resetBrick: {
    method: 'POST',
    path: '/v1/volumes/:name/bricks/reset',
    summary: 'Takes a brick down, or takes its emptied directory into use again.',
    body: resetBrickRequest,
    reply: volumeView,
  },
})
