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

export const PROVISIONED = new Section(
  'provisioned',
  z.object({
    /** Usable bytes, by volume id. */
    sizes: z.record(z.string(), z.number()),
    /** Oldest first. */
    jobs: z.array(jobRecord),
  }),
  { sizes: {}, jobs: [] },
)

/** Without the storage of detached servers. */
export function storageOf({ definition, serverId }: LocalState): Storage[] {
  return STORAGE.read(definition).filter(
    storage => storage.serverId === serverId || definition.peers.has(storage.serverId),
  )
}
