/** The pool procedure behind the inventory. */

import { capacity, healthProblem, problemCode, refillProgress } from '@ashlar/contract'
import * as z from 'zod'
import { procedure } from '../../pool/transport/procedure.ts'

/** `id` is unique on its server. */
export const filesystemReport = capacity.extend({ id: z.string(), isRoot: z.boolean() })
export type FilesystemReport = z.infer<typeof filesystemReport>

const directoryReport = z.object({
  /** The last known one if the directory is missing; null if none is known. */
  filesystem: z.string().nullable(),
  /** Also true if another directory is at its path, as when its disk is not mounted. */
  missing: z.boolean(),
})

const brickReport = z.object({
  online: z.boolean(),
  pid: z.number().int().nullable(),
  port: z.number().int().nullable(),
  startFailure: z.string().optional(),
  pendingHeals: z.number().int().nullable(),
  healBytesLeft: z.number().optional(),
  splitBrains: z.number().int(),
  /** It runs, but does not reply. */
  hung: z.boolean(),
  refill: refillProgress.optional(),
  /** For so long the brick has admitted no client, because it cannot reach its partner. */
  partnerWaitMs: z.number().optional(),
  /** Why it has stopped itself. */
  diskFailure: z.object({ disk: z.string(), error: z.string() }).optional(),
})
export type BrickReport = z.infer<typeof brickReport>

/** A process other than a brick that is hung, or a daemon that is down. */
const fault = z.object({
  title: z.string(),
  /** Of a hung process. */
  pid: z.number().int().optional(),
  /** The DaemonKind of a daemon that is down. It may be one of a later release. */
  daemon: z.string().optional(),
})

export type Fault = z.infer<typeof fault>

/** `title` names the kind of process. */
const rejectedVolfile = z.object({ title: z.string(), volume: z.string(), reason: z.string() })
export type RejectedVolfile = z.infer<typeof rejectedVolfile>

/** The snapshots on a brick that is filling. The figures are absent until it has been measured. */
const snapshotHold = z.object({
  count: z.number().int(),
  heldBytes: z.number().optional(),
  estimated: z.boolean().optional(),
  /** The consecutive snapshots to delete. Absent if no deletion helps. */
  deletion: z
    .object({ first: z.string(), last: z.string(), count: z.number().int(), bytes: z.number() })
    .optional(),
})
export type SnapshotHold = z.infer<typeof snapshotHold>

const serverReport = z.object({
  version: z.string(),
  /** `faults` has this fact too. Only the schema of 0.5.0 needs this member. */
  selfHealDown: z.boolean().optional(),
  faults: z.array(fault),
  /** Those that its features report. A code of a later release is shown as a general problem. */
  problems: z
    .array(healthProblem.extend({ code: problemCode.catch('POOL_NEEDS_ATTENTION') }))
    .optional(),
  figures: z
    .array(
      z.object({
        name: z.string(),
        help: z.string(),
        labels: z.record(z.string(), z.string()),
        value: z.number(),
      }),
    )
    .optional(),
  /** The processes that run other code than is installed. */
  outdated: z.object({
    glusterd: z.boolean(),
    others: z.array(z.string()),
    /** The volumes with a brick of 0.4.0 or earlier. A server of 0.5.0 omits this member. */
    refusedVolumes: z.array(z.string()).optional(),
  }),
  rejectedVolfiles: z.array(rejectedVolfile),
  serverQuorumLost: z.boolean(),
  /** glusterd has started with `secure-access`. */
  secureAccess: z.boolean(),
  /** By brick path. */
  snapshotHolds: z.record(z.string(), snapshotHold),
  filesystems: z.array(filesystemReport),
  /** All bricks and registered storage, by path. */
  directories: z.record(z.string(), directoryReport),
  /** The bricks of started volumes, by path. */
  bricks: z.record(z.string(), brickReport),
})
export type ServerReport = z.infer<typeof serverReport>

/** The callee's processes and file systems. It crawls no brick. */
export const SURVEY = procedure('survey', { request: z.object({}), reply: serverReport })
