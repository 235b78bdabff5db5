/** Helpers for the fops that features/shard sends on its own behalf. */

import {
  type Ctx,
  type Failure,
  type Iatt,
  type Inode,
  type InodeTable,
  needsNextGraph,
} from '@ashlar/core'
import { onBehalfOf } from '@ashlar/formats'

/** Root, on behalf of the caller. It has no signal: an interrupt must not leave half a change. */
export function asRoot(ctx: Ctx): Ctx {
  return { ...ctx, uid: 0, gid: 0, groups: onBehalfOf(ctx), signal: undefined }
}

/** The first failure, unless it would repeat the call and so hide the second. A disk reports a failed sync only once. */
export function decisive(
  first: Failure | undefined,
  second: Failure | undefined,
): Failure | undefined {
  return first === undefined || needsNextGraph(first) ? (second ?? first) : first
}

export function isFailure(value: object | undefined): value is Failure {
  return value !== undefined && 'errno' in value
}

/** Links the inode of a reply and takes a reference, which the caller must drop. */
export function hold(
  inodes: InodeTable,
  inode: Inode,
  { gfid, type }: Pick<Iatt, 'gfid' | 'type'>,
): Inode {
  return inodes.ref(inodes.link(inode, { gfid, type }))
}

/** Calls `work` for each item, `limit` at a time. After a failure it starts no further item. */
export async function untilFailure<T>(
  items: Iterable<T>,
  limit: number,
  work: (item: T) => Promise<Failure | undefined>,
): Promise<Failure | undefined> {
  const iterator = items[Symbol.iterator]()
  let failed: Failure | undefined
  const worker = async (first: T): Promise<void> => {
    for (let next: IteratorResult<T> = { value: first }; next.done !== true;) {
      const result = await work(next.value)
      failed = decisive(failed, result)
      if (failed !== undefined) return
      next = iterator.next()
    }
  }
  const workers: Promise<void>[] = []
  while (workers.length < limit) {
    const next = iterator.next()
    if (next.done === true) break
    workers.push(worker(next.value))
  }
  await Promise.all(workers)
  return failed
}
