/** Job: the record of a volume's latest rebalance, remove-brick or replace-brick. */

import { jobKind } from '@ashlar/contract'
import { z } from 'zod'

export const jobRecord = z.object({
  id: z.string(),
  kind: jobKind,
  /** Stopped by the operator. Progress is not in the definition: each server keeps its own. */
  stopped: z.boolean(),
  force: z.boolean(),
  /** Identifies the layouts of this run. A job that resumes a stopped one inherits it. */
  commitHash: z.number().int(),
  /** Ids of the bricks that the job empties. */
  bricks: z.array(z.string()),
  /** For each child of distribute, the UUIDs of the servers that share its files. */
  workers: z.array(z.array(z.string())),
  /** Of replace-brick: where the brick moves to. */
  destination: z
    .object({
      hostname: z.string(),
      path: z.string(),
      peer: z.string(),
      realPath: z.string(),
      mountDirectory: z.string(),
    })
    .optional(),
})
export type Job = Readonly<z.infer<typeof jobRecord>>

/** UUIDs of the servers that take part. */
export function workersOf(job: Job): string[] {
  return [...new Set(job.workers.flat())]
}
