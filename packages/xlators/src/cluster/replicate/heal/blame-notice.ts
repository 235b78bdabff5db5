/**
 * Lets other clients notice a heal's blame before the heal creates the file's empty replica.
 *
 * An interrupted unlink leaves its directory dirty, but blames no brick. Other clients therefore take the set to be
 * in sync, and read from any one brick, for `IN_SYNC_MS_MAX` after the first blame (../in-sync-check.ts).
 */

import { delay, type Gfid, IN_SYNC_MS_MAX } from '@ashlar/core'
import { ChangeKind } from '@ashlar/formats'
import type { ReplicaSet } from '../replica-set.ts'
import { gfidLoc } from '../transaction/lock-calls.ts'
import type { HealJob } from './job.ts'

/** The replica of a file on brick `from` blames brick `on` for its data. */
interface Blame {
  readonly gfid: Gfid
  readonly from: number
  readonly on: number
}

/** The last such blame of each set. Since that monotonic time, some heal index has had an entry without a break. */
const latest = new WeakMap<ReplicaSet, Blame & { readonly since: number }>()

/** Call after the blame is stored. Blames that overlap share one wait, because a blackout can leave thousands. */
export async function awaitNotice(job: HealJob, blame: Blame): Promise<void> {
  const { clock } = job.set.env
  const now = clock.monotonic()
  const earlier = latest.get(job.set)
  const since = earlier !== undefined && (await stands(job, earlier)) ? earlier.since : now
  latest.set(job.set, { ...blame, since })
  const left = since + IN_SYNC_MS_MAX - clock.monotonic()
  if (left > 0) await delay(clock, left)
}

async function stands({ set, ctx }: HealJob, { gfid, from, on }: Blame): Promise<boolean> {
  const loc = gfidLoc(set.self.inodes.create(), gfid)
  const reply = await set.child(from).lookup(ctx, { loc, xdata: set.requestChangelog() })
  return reply.ok && (set.changelog(reply.xdata).pending[on]?.[ChangeKind.DATA] ?? 0) > 0
}
