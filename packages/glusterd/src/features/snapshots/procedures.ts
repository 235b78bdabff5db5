/** The pool procedures behind snapshots. Each names the snapshot by its id. */

import { jobProgress, snapshotJobKind, snapshotMethod } from '@ashlar/contract'
import * as z from 'zod'
import { positionSchema } from '../../model/definition/epoch.ts'
import { procedure } from '../../pool/transport/procedure.ts'

/** Work that can take longer than one call is polled. The callee replies after this time at most. */
export const POLL_MS = 10_000
export const POLL_REPLY_MS_MAX = POLL_MS + 20_000

const ofSnapshot = z.object({ position: positionSchema, snapshot: z.string() })

/** Passes a request of the cut to one of the callee's bricks, and returns its report. */
export const SNAPSHOT_CALL = procedure('snapshotCall', {
  request: ofSnapshot.extend({
    brick: z.string(),
    action: z.enum(['prepare', 'report', 'drain', 'hold', 'cut', 'release', 'abort']),
    recycle: z.boolean().optional(),
    directories: z.array(z.string()).optional(),
  }),
  reply: z.object({ report: z.unknown() }),
})

export const snapshotDirectory = z.object({
  /** The brick's id. */
  brick: z.string(),
  /** Null if the disk does not reply. */
  present: z.boolean().nullable(),
  pid: z.number().nullable(),
  /** Its heal indices have entries. */
  unhealed: z.boolean(),
  usage: z.object({ method: snapshotMethod, bytes: z.number(), exact: z.boolean() }).nullable(),
  spareBytes: z.number().optional(),
})
export type SnapshotDirectory = z.infer<typeof snapshotDirectory>

/** The snapshot's directories on the callee's bricks. */
export const SNAPSHOT_INSPECT = procedure('snapshotInspect', {
  request: ofSnapshot.extend({ measure: z.boolean() }),
  reply: z.object({ directories: z.array(snapshotDirectory) }),
})

/** Starts or polls the removal of a deleted snapshot's directories. */
export const SNAPSHOT_FREE = procedure('snapshotFree', {
  request: ofSnapshot,
  reply: z.object({ done: z.boolean() }),
})

/** Starts or polls the search for a file that WORM retains, before a restore. */
export const SNAPSHOT_RETAINED = procedure('snapshotRetained', {
  request: ofSnapshot.extend({ search: z.string() }),
  reply: z.object({ done: z.boolean(), file: z.string().optional() }),
})

/** Starts or polls the copy into the callee's bricks of the clone that the operation creates. */
export const SNAPSHOT_CLONE = procedure('snapshotClone', {
  request: ofSnapshot.extend({
    clone: z.string(),
    operation: z.string(),
    /** The ids of the bricks that lack the snapshot. */
    lacking: z.array(z.string()),
  }),
  reply: z.object({ done: z.boolean() }),
})

/** Starts or polls the check of the callee's bricks before the restore `job`. Rejects if one cannot be restored. */
export const SNAPSHOT_CHECK = procedure('snapshotCheck', {
  request: ofSnapshot.extend({
    job: z.string(),
    lacking: z.array(z.string()),
    force: z.boolean(),
  }),
  reply: z.object({
    done: z.boolean(),
    damage: z
      .array(
        z.object({
          brick: z.string(),
          marked: z.array(z.object({ gfid: z.string(), path: z.string() })),
          markedCount: z.number(),
          /** Always null: `marked` has the unreadable files. A caller of 0.5.0 requires the field. */
          unreadable: z.null(),
        }),
      )
      .optional(),
  }),
})

/** A page of the objects in a heal index of one of the callee's bricks, or those with these `gfids`. */
export const SNAPSHOT_UNHEALED = procedure('snapshotUnhealed', {
  request: ofSnapshot.extend({
    brick: z.string(),
    /** Read the brick itself instead of its snapshot. */
    live: z.boolean(),
    gfids: z.array(z.string()).optional(),
    /** The page begins after this gfid. */
    after: z.string().optional(),
  }),
  reply: z.object({
    objects: z.array(
      z.object({
        gfid: z.string(),
        path: z.string(),
        xattrs: z.array(z.tuple([z.string(), z.string()]).readonly()).readonly(),
      }),
    ),
    /** The gfid after which the next page begins. Null at the end. */
    last: z.string().nullable().optional(),
  }),
})

/** Starts or polls the self-blame of these stale copies, on one of the callee's bricks. */
export const SNAPSHOT_MARK = procedure('snapshotMark', {
  request: ofSnapshot.extend({
    brick: z.string(),
    copies: z.array(
      z.object({
        brick: z.string(),
        gfid: z.guid(),
        counters: z.tuple([z.number(), z.number(), z.number()]).readonly(),
        references: z.array(z.string()).readonly(),
      }),
    ),
  }),
  /** `isStale`: the brick has a copy that its set can replace. */
  reply: z.object({ done: z.boolean(), isStale: z.boolean().optional() }),
})

/** The callee's shares of the jobs on snapshots. */
export const SNAPSHOT_JOBS = procedure('snapshotJobs', {
  request: z.object({}),
  reply: z.object({
    shares: z.array(
      z.object({
        job: z.object({
          id: z.string(),
          kind: snapshotJobKind,
          volumeId: z.string(),
          snapshot: z.string(),
          started: z.string(),
        }),
        progress: jobProgress,
      }),
    ),
  }),
})

/** For each of the callee's data bricks and each of `ids`: the bytes that deleting it and the earlier ones frees. */
export const SNAPSHOT_SPACE = procedure('snapshotSpace', {
  request: z.object({ position: positionSchema, volume: z.string(), ids: z.array(z.string()) }),
  reply: z.object({
    bricks: z.array(
      z.object({ brick: z.string(), freedBytes: z.array(z.number()), exact: z.boolean() }),
    ),
  }),
})
