/**
 * Keeps GlusterFS's client from losing writes to a file that is migrating.
 *
 * A client that learns of a migration from a lookup does not reopen its fd on the new subvolume, and
 * writes through an anonymous one. During the next migration it cannot read the linkto xattr through
 * that fd. It then reports success without repeating the write on the destination. After EBADF it
 * opens the fd, and sends the write again.
 * Facts: xlators/cluster/dht/src/dht-helper.c.
 */

import { type Ctx, type Fops, isInternal, LINKTO_KEY, type OnFd, ROOT_CTX } from '@ashlar/core'
import { UPDATE_ATOMIC } from './glusterfs-keys.ts'
import { markedPhase } from './migration-marks.ts'
import { SHARD_BLOCK_SIZE_KEY } from './shard.ts'

/** In the xdata of every write of GlusterFS's replicate, which opens such an fd by itself. */
const REPLICATED_WRITE = 'glusterfs.write-is-append'

/** For a GlusterFS client's write through an anonymous fd: whether it must fail with EBADF. */
export async function mustReopen(child: Fops, ctx: Ctx, { fd, xdata }: OnFd): Promise<boolean> {
  if (isInternal(ctx, xdata) || xdata?.has(REPLICATED_WRITE) === true) return false
  const found = await child.fstat(ctx, { fd })
  if (!found.ok || markedPhase(found.stat) !== 'copying') return false
  const has = async (name: string): Promise<boolean> =>
    (await child.fgetxattr(ROOT_CTX, { fd, name })).ok
  // The client never opens the later blocks of a sharded file, and does repeat their writes.
  if (xdata?.has(UPDATE_ATOMIC) === true && !(await has(SHARD_BLOCK_SIZE_KEY))) return false
  return has(LINKTO_KEY)
}
