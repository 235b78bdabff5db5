/** What the definition holds for provisioning: registered storage, sizes and finished jobs. */

import * as z from 'zod'
import type { LocalState } from '../../store/local-state.ts'
import { Section } from '../../model/definition/section.ts'

const storageRecord = z.object({
  id: z.string(),
  serverId: z.string(),
  host: z.string(),
  path: z.string(),
  /** It was accepted on the root file system. */
  onRoot: z.boolean(),
  /** The value of the directory's xattr. Absent if an earlier release has registered it. */
  mark: z.string().optional(),
})
export type Storage = z.infer<typeof storageRecord>

export const STORAGE = new Section('storage', z.array(storageRecord), [])

const jobRecord = z.object({
  id: z.string(),
  kind: z.enum(['provision', 'grow']),
  /** A growth that continues as the rebalance of the same id, and is dropped with it. */
  rebalances: z.boolean(),
  volume: z.string(),
  volumeId: z.string(),
  brickIds: z.array(z.string()),
  seconds: z.number(),
  /** Why a step after the creation of the bricks has failed. */
  failure: z.string().optional(),
})
export type ProvisioningJob = z.infer<typeof jobRecord>

/** Older provisioning jobs are dropped. */
export const PROVISIONING_JOBS_MAX = 100

const provisioned = z.object({
  /** Usable bytes of the provisioned volumes, by volume id. */
  sizes: z.record(z.string(), z.number()),
  /** Bytes by brick id, for the bricks that a growth has added to a volume without a size. */
  bookings: z.record(z.string(), z.number()).optional(),
  /** Oldest first. */
  jobs: z.array(jobRecord),
})
type Provisioned = z.infer<typeof provisioned>

export const PROVISIONED = new Section('provisioned', provisioned, { sizes: {}, jobs: [] })

/**
 * Releases up to 0.5.0 have stored a size for a grown volume of given bricks, which includes its
 * whole disks. While no job has been dropped, such a volume is one without a job of its creation.
 */
export function sizesOf({ sizes, jobs }: Provisioned): Provisioned['sizes'] {
  if (jobs.length >= PROVISIONING_JOBS_MAX) return sizes
  const created = new Set(jobs.filter(job => job.kind === 'provision').map(job => job.volumeId))
  return Object.fromEntries(Object.entries(sizes).filter(([id]) => created.has(id)))
}

/** Without the storage of detached servers. */
export function storageOf({ definition, serverId }: LocalState): Storage[] {
  return STORAGE.read(definition).filter(
    storage => storage.serverId === serverId || definition.peers.has(storage.serverId),
  )
}
