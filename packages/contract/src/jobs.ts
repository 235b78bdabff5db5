/** Jobs: the operations on a volume that move data and outlive the request that starts them. */

import * as z from 'zod'
import { tagged } from './operation.ts'

export const jobKind = z.enum([
  'rebalance',
  'fix-layout',
  'remove-brick',
  'replace-brick',
  'pool-restart',
  'check',
])
export type JobKindName = z.infer<typeof jobKind>

export const jobState = z.enum(['running', 'stopped', 'completed', 'failed'])
export type JobState = z.infer<typeof jobState>

/** A file that a job has left where it was. For `pool-restart`, a volume that it has left out. */
export const jobProblem = z.object({
  path: z.string(),
  outcome: z.enum(['failed', 'skipped']),
  reason: z.string(),
})
export type JobProblem = z.infer<typeof jobProblem>

/** The progress of one server, or the sum over all servers. */
export const jobProgress = z.object({
  state: jobState,
  /** Moved so far. For `pool-restart`, `files` counts the restarted processes. */
  files: z.number(),
  bytes: z.number(),
  /** Still to be moved; null until the job has counted them. */
  filesLeft: z.number().nullable(),
  bytesLeft: z.number().nullable(),
  scanned: z.number(),
  failures: z.number(),
  skipped: z.number(),
  /** Run time. */
  seconds: z.number(),
  /** An estimate; null until there is a rate to base it on. */
  secondsLeft: z.number().nullable(),
  /** Of replace-brick: the file that is being copied. */
  currentFile: z.string().optional(),
  /** Why the job has failed, or what it is waiting for. */
  reason: z.string().optional(),
  /** The first 1,000 of each server. Its log has all of them. */
  problems: z.array(jobProblem),
})
export type JobProgress = z.infer<typeof jobProgress>

export const serverJobProgress = jobProgress.extend({
  uuid: z.string(),
  /** `localhost`, or the name of the other server. */
  host: z.string(),
})
export type ServerJobProgress = z.infer<typeof serverJobProgress>

export const jobView = jobProgress.extend({
  id: z.string(),
  kind: jobKind,
  /** When it was started, in ISO 8601. Absent if an earlier release has started it. */
  started: z.string().optional(),
  /** Its state is `running`, but a server is held up (`reason`) or unreachable (`warnings`). */
  waiting: z.boolean().optional(),
  /** Empty for a job of the whole pool. */
  volume: z.string(),
  /** `HOST:/PATH` of the bricks that the job empties. */
  bricks: z.array(z.string()),
  /** Of replace-brick: `HOST:/PATH` of the destination. */
  replacement: z.string().optional(),
  /** The servers that take part and have replied. One that has not counts as running. */
  servers: z.array(serverJobProgress),
  warnings: z.array(z.string()).optional(),
})
export type JobView = z.infer<typeof jobView>

/** `snapshot-heal` rebuilds a brick's tree of a snapshot, or repairs its damaged files. */
export const snapshotJobKind = z.enum(['snapshot', 'restore', 'clone', 'snapshot-heal'])
export type SnapshotJobKind = z.infer<typeof snapshotJobKind>

/**
 * A job as `/v1/jobs` lists it. `provision` creates a volume by size, and `grow` enlarges one.
 * `refill` is the heal of a brick that has joined its set empty.
 */
export const poolJob = jobView.extend({
  kind: z.enum([
    ...jobKind.options,
    'provision',
    'grow',
    'failback',
    'refill',
    ...snapshotJobKind.options,
  ]),
  /** The name of the snapshot that the job creates, reads or heals. */
  snapshot: z.string().optional(),
  volumeId: z.string(),
  /** The ids of the volume and the bricks that the job has created. */
  created: z.object({ volumeId: z.string().optional(), brickIds: z.array(z.string()) }),
})
export type PoolJob = z.infer<typeof poolJob>

export const rebalanceRequest = z.object({
  /** Only spread the layouts of directories over the bricks; move no file. */
  fixLayout: z.boolean().default(false),
  /** Also move files to bricks that are fuller than their source. */
  force: z.boolean().default(false),
})
export type RebalanceRequest = z.input<typeof rebalanceRequest>

export const JOB_OPERATIONS = tagged('jobs', {
  listJobs: {
    method: 'GET',
    path: '/v1/jobs',
    summary:
      'The latest data movement, refill, check and snapshot jobs of each volume, and the last 100 provisioning jobs.',
    access: 'read-only',
    reply: z.array(poolJob),
  },
  getJob: {
    method: 'GET',
    path: '/v1/jobs/:id',
    summary: 'The progress of a job.',
    access: 'read-only',
    reply: poolJob,
  },
  startRebalance: {
    method: 'POST',
    path: '/v1/volumes/:name/rebalance',
    summary: 'Starts a rebalance, or resumes one that was stopped.',
    body: rebalanceRequest,
    reply: jobView,
  },
  getRebalance: {
    method: 'GET',
    path: '/v1/volumes/:name/rebalance',
    summary: 'The progress of the latest rebalance, or of a brick move.',
    access: 'read-only',
    reply: jobView,
  },
  stopRebalance: {
    method: 'POST',
    path: '/v1/volumes/:name/rebalance/stop',
    summary: 'Stops a rebalance at a checkpoint, or pauses a brick move.',
    reply: jobView,
  },
})
