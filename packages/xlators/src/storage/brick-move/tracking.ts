/**
 * Which entries, attributes and ranges each modifying fop may change.
 */

import {
  type FopArgs,
  type FopName,
  type Gfid,
  type Loc,
  NULL_GFID,
  OpenFlag,
  type Reply,
} from '@ashlar/core'
import * as sys from '@ashlar/sys'
import type { Brick } from '../posix/brick.ts'
import type { PendingChanges } from './pending-changes.ts'

/** A fop with its arguments and, once it has run, its reply. */
export type Call = { [F in FopName]: { fop: F; args: FopArgs[F]; reply?: Reply<F> } }[FopName]

const SHIFTING = sys.FALLOC_FL_COLLAPSE_RANGE | sys.FALLOC_FL_INSERT_RANGE

/**
 * Called before the fop, for the objects that lose an entry, and again after it. Failed fops are
 * recorded too: they may have run in part.
 */
export function recordEntries(brick: Brick, pending: PendingChanges, call: Call): void {
  const record = (loc: Loc): Gfid => {
    const entry = brick.entry(loc)
    if (typeof entry === 'number') return NULL_GFID
    pending.entry(entry.parent, entry.name)
    const gfid = brick.storedGfid(entry)
    if (gfid !== NULL_GFID) pending.object(gfid)
    return gfid
  }
  switch (call.fop) {
    case 'create':
    case 'mkdir':
    case 'mknod': {
      // Heal and rebalance delete a file or a whole tree, and create it again with the same gfid.
      const gfid = record(call.args.loc)
      if (gfid !== NULL_GFID && call.reply?.ok === true) pending.tail(gfid, 0)
      return
    }
    case 'symlink':
    case 'unlink':
    case 'rmdir':
      record(call.args.loc)
      return
    case 'rename':
      record(call.args.oldloc)
      record(call.args.newloc)
      return
    case 'link':
      record(call.args.newloc)
      return
    default:
  }
}

/** Called after the fop. */
export function recordObject(pending: PendingChanges, call: Call): void {
  switch (call.fop) {
    case 'writev': {
      const { fd, offset, data } = call.args
      pending.range(fd.inode.gfid, offset, data.length)
      // An append ignores its offset.
      if (call.reply?.ok !== true) return
      const { prestat, poststat } = call.reply
      if (poststat.size > prestat.size) pending.tail(fd.inode.gfid, prestat.size)
      return
    }
    case 'fallocate':
      if ((call.args.flags & SHIFTING) !== 0)
        pending.tail(call.args.fd.inode.gfid, call.args.offset)
      else pending.range(call.args.fd.inode.gfid, call.args.offset, call.args.length)
      return
    case 'discard':
    case 'zerofill':
      return pending.range(call.args.fd.inode.gfid, call.args.offset, call.args.length)
    case 'copy_file_range':
      return pending.range(call.args.target.inode.gfid, call.args.targetOffset, call.args.length)
    case 'truncate':
      return pending.tail(call.args.loc.inode.gfid, call.args.offset)
    case 'ftruncate':
      return pending.tail(call.args.fd.inode.gfid, call.args.offset)
    case 'open':
      if ((call.args.flags & OpenFlag.TRUNC) !== 0) pending.tail(call.args.loc.inode.gfid, 0)
      return
    case 'setattr':
    case 'setxattr':
    case 'removexattr':
    case 'xattrop':
      pending.object(call.args.loc.inode.gfid)
      return
    case 'fsetattr':
    case 'fsetxattr':
    case 'fremovexattr':
    case 'fxattrop':
      pending.object(call.args.fd.inode.gfid)
      return
    default:
  }
}
