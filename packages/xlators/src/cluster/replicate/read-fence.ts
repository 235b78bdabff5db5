/** Replicate's part of rebalance's read fence (../shared/read-fence.ts). */

import { type Ctx, delay, type Failure, type Inode } from '@ashlar/core'
import { NO_CHILDREN } from '@ashlar/formats'
import { ReadFence } from '../shared/read-fence.ts'
import type { ReadSelector } from './read-selector.ts'
import type { ReplicaSet } from './replica-set.ts'

/** A client notices another client's blame within a second. */
const NOTICE_MS = 1100

/** Call after a transaction that has waited for the lock: reads the changelogs again. */
export async function passFence(
  { set, selector }: { readonly set: ReplicaSet; readonly selector: ReadSelector },
  ctx: Ctx,
  inode: Inode,
  fence: number,
): Promise<Failure | undefined> {
  const state = await selector.refresh(ctx, inode)
  if ('ok' in state) return state
  const stale = set.up & set.dataBricks & ~(state.data & state.metadata)
  if (fence === ReadFence.ALL_READS && stale !== NO_CHILDREN) {
    await delay(set.self.env.clock, NOTICE_MS)
  }
  return undefined
}
