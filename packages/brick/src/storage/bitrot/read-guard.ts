/** The fops of features/bitrot-stub that keep clients from reading a marked file. */

import {
  type Ctx,
  Dict,
  Errno,
  failure,
  type FopArgs,
  type Fops,
  type Gfid,
  LISTED_CONTENT,
  type Reply,
  type Subvolume,
} from '@ashlar/core'
import { BAD_INODE, LOOKUP_CONTENT } from '@ashlar/formats'

export const DAMAGED = Promise.resolve(failure(Errno.EIO))

/** While `guards` returns false, no file is marked. */
export function readGuard(
  child: Subvolume,
  guards: () => boolean,
  isMarked: (gfid: Gfid) => boolean,
): Pick<Fops, 'lookup' | 'fstat' | 'readdirp' | 'readv' | 'rchecksum'> {
  async function guardedLookup(ctx: Ctx, args: FopArgs['lookup']): Promise<Reply<'lookup'>> {
    const reply = await child.lookup(ctx, args)
    if (!reply.ok || !isMarked(reply.stat.gfid)) return reply
    reply.xdata?.delete(LOOKUP_CONTENT)
    return { ...reply, xdata: (reply.xdata ?? new Dict()).setInt(BAD_INODE, 1) }
  }

  async function guardedListing(ctx: Ctx, args: FopArgs['readdirp']): Promise<Reply<'readdirp'>> {
    const reply = await child.readdirp(ctx, args)
    for (const { stat, dict } of reply.ok ? reply.entries : [])
      if (isMarked(stat.gfid)) dict?.delete(LISTED_CONTENT)
    return reply
  }

  /** Replicate refreshes the state of an open file by an fstat that requests the changelog. */
  async function guardedStat(ctx: Ctx, args: FopArgs['fstat']): Promise<Reply<'fstat'>> {
    const reply = await child.fstat(ctx, args)
    if (!reply.ok || args.xdata === undefined || !isMarked(args.fd.inode.gfid)) return reply
    return { ...reply, xdata: (reply.xdata ?? new Dict()).setInt(BAD_INODE, 1) }
  }

  return {
    fstat: (ctx, args) => (guards() ? guardedStat(ctx, args) : child.fstat(ctx, args)),
    lookup: (ctx, args) => (guards() ? guardedLookup(ctx, args) : child.lookup(ctx, args)),
    readdirp: (ctx, args) => (guards() ? guardedListing(ctx, args) : child.readdirp(ctx, args)),
    readv: (ctx, args) => (isMarked(args.fd.inode.gfid) ? DAMAGED : child.readv(ctx, args)),
    rchecksum: (ctx, args) => (isMarked(args.fd.inode.gfid) ? DAMAGED : child.rchecksum(ctx, args)),
  }
}
