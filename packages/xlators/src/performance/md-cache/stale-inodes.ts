/**
 * Detects stale inodes. Another client may have deleted a cached gfid and reused its name. The next
 * fop on it, of any kind, fails with ESTALE. The kernel then resolves the path again, and those
 * lookups must reach the bricks.
 */

import {
  type Ctx,
  Errno,
  FOP_NAMES,
  type Fop,
  type FopArgs,
  Fd,
  type Inode,
  type Loc,
  type PlainFop,
  type Reply,
  type Subvolume,
} from '@ashlar/core'

/** Wraps `child` to call `onStale`, before replying, for each inode that a failure shows stale. */
export function watchStale(child: Subvolume, onStale: (inode: Inode) => void): Subvolume {
  const watched: Record<string, unknown> = { ...child }
  for (const fop of FOP_NAMES) watched[fop] = watch(child, fop, onStale)
  return { ...watched } as unknown as Subvolume
}

function watch<F extends PlainFop>(
  child: Subvolume,
  fop: F,
  onStale: (inode: Inode) => void,
): Fop<F> {
  const call = child[fop] as (ctx: Ctx, args: FopArgs[F]) => Promise<Reply<F>>
  return async (ctx, args) => {
    const reply = await call(ctx, args)
    if (!reply.ok) for (const inode of staleInodesOf(args, reply.errno)) onStale(inode)
    return reply
  }
}

/** The inodes that may be stale after a fop with these arguments has failed with `errno`. */
function staleInodesOf(args: object, errno: number): Inode[] {
  if (errno !== Errno.ESTALE && errno !== Errno.ENOENT) return []
  const inodes: Inode[] = []
  for (const subject of Object.values(args) as unknown[]) {
    if (subject instanceof Fd) inodes.push(subject.inode)
    else if (isLoc(subject)) {
      const { inode, name, parent } = subject
      // ENOENT for an entry does not make its parent stale.
      if (name !== '' && errno === Errno.ENOENT) continue
      if (inode.linked) inodes.push(inode)
      if (name !== '' && parent !== undefined) inodes.push(parent)
    }
  }
  return inodes
}

function isLoc(value: unknown): value is Loc {
  return typeof value === 'object' && value !== null && 'inode' in value && 'name' in value
}
