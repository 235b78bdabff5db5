/** A brick without redundancy is a set of one, whose protocol/client keeps the unsynced writes itself. */

import {
  type Ctx,
  type FopArgs,
  type Fops,
  type Gfid,
  OpenFlag,
  type PlainFop,
  type Reply,
  type XlatorSelf,
} from '@ashlar/core'
import { type ChildMask, NO_CHILDREN, only } from '@ashlar/formats'
import { UnsyncedWrites } from '../../cluster/shared/unsynced-writes.ts'
import type { BrickCache } from './brick-cache.ts'
import { gfidOf } from './link.ts'

type PlainFops = Pick<Fops, PlainFop>
type Fop<F extends PlainFop> = (ctx: Ctx, args: FopArgs[F]) => Promise<Reply<F>>

const BRICK = only(0)

/** Returns fops that record their writes and judge their syncs. */
export function withLoneWrites(
  self: Pick<XlatorSelf, 'name' | 'env' | 'graph' | 'inodes' | 'anonymousFd'>,
  cache: BrickCache,
  plain: PlainFops,
): PlainFops {
  const { fsync, fsyncdir } = plain
  const isAny = (members: ChildMask): boolean => members !== NO_CHILDREN
  const unsynced = new UnsyncedWrites({
    self,
    children: [{ name: self.name, fsync, cacheLink: cache }],
    dataBricks: BRICK,
    hasQuorum: isAny,
    canRestore: isAny,
  })

  /** `changed` returns the file whose data or xattrs the fop leaves unsynced, if any. */
  function recorded<F extends PlainFop>(
    fop: F,
    changed: (args: FopArgs[F], reply: Reply<F> & { ok: true }) => Gfid | undefined,
    isXattr = false,
  ): Fop<F> {
    const call = plain[fop] as Fop<F>
    return (ctx, args) => {
      if (!cache.reportsLoss) return call(ctx, args)
      return call(ctx, args).then(reply => {
        const gfid = reply.ok ? changed(args, reply as Reply<F> & { ok: true }) : undefined
        if (gfid === undefined) return reply
        if (isXattr) unsynced.wroteXattrs(gfid, BRICK, unsynced.serial, args.xdata)
        else unsynced.wrote(gfid, BRICK, unsynced.serial)
        return reply
      })
    }
  }

  const ofFd = ({ fd }: Pick<FopArgs['fsync'], 'fd'>): Gfid => fd.inode.gfid
  return {
    ...plain,
    // In a compound that creates the file, the fd's inode has no gfid yet.
    writev: recorded('writev', ({ fd, flags }, { poststat }) =>
      ((fd.flags | flags) & OpenFlag.DSYNC) === 0 ? poststat.gfid : undefined,
    ),
    ftruncate: recorded('ftruncate', ofFd),
    fallocate: recorded('fallocate', ofFd),
    discard: recorded('discard', ofFd),
    zerofill: recorded('zerofill', ofFd),
    copy_file_range: recorded('copy_file_range', ({ target }) => target.inode.gfid),
    truncate: recorded('truncate', ({ loc }) => gfidOf(loc)),
    open: recorded('open', ({ loc, flags }) =>
      (flags & OpenFlag.TRUNC) === 0 ? undefined : gfidOf(loc),
    ),
    setxattr: recorded('setxattr', ({ loc }) => gfidOf(loc), true),
    fsetxattr: recorded('fsetxattr', ofFd, true),
    fsync: (ctx, args) => unsynced.fsync(args.fd, () => fsync(ctx, args)),
    fsyncdir: (ctx, args) => unsynced.fsyncdir(args, () => fsyncdir(ctx, args)),
  }
}
