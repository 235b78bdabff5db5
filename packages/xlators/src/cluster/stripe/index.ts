/**
 * cluster/stripe: splits each regular file into blocks and deals them out to its children in turn,
 * in GlusterFS 3.12's brick format (see README.md beside this file).
 */

import {
  defineXlator,
  type DirentPlus,
  EMPTY_IATT,
  type FopArgs,
  type Fops,
  type GraphEvent,
  layered,
  OpenFlag,
  OptionError,
  RENAME_GFID,
  RENAME_NOREPLACE_KEY,
  RESERVED_RANGES,
  RMDIR_GFID,
  setCapabilities,
  type Subvolume,
  UNLINK_GFID,
  UNLINK_LAST,
  UNLINK_NO_LINKTO,
  type Xlator,
} from '@ashlar/core'
import { confiningExtensions } from '../../confine-extensions.ts'
import * as entries from './entries.ts'
import { pathlessLoc } from './fan-out.ts'
import * as inode from './inode-fops.ts'
import { END_DOMAIN } from './locks.ts'
import { lookup } from './lookup.ts'
import { stripeOptions } from './options.ts'
import { readv, seek } from './read.ts'
import { listReserved } from './reserved.ts'
import { type Self, StripeSet } from './stripe-set.ts'
import { allocate, writev } from './write.ts'

/** The width of a ChildMask. */
const CHILDREN_MAX = 31

/** The first child evaluates these conditions, and the others follow its result. */
const HANDLED_EXTENSIONS = [
  UNLINK_GFID,
  UNLINK_LAST,
  UNLINK_NO_LINKTO,
  RENAME_GFID,
  RENAME_NOREPLACE_KEY,
  RMDIR_GFID,
]

/**
 * The size of a piece is not that of the file, so the reader of a listing has to look the file up.
 */
function withoutPieceStat(entry: DirentPlus): DirentPlus {
  const { stat } = entry
  return stat.isRegular ? { ...entry, stat: EMPTY_IATT, mode: stat.mode } : entry
}

function firstChildFops({ first }: StripeSet): Partial<Fops> {
  const { access, readlink, symlink, readdir, xattrop, fxattrop } = first
  const { lk, inodelk, finodelk, entrylk, fentrylk, getactivelk, setactivelk } = first
  const locks = { lk, inodelk, finodelk, entrylk, fentrylk, getactivelk, setactivelk }
  return { access, readlink, symlink, readdir, xattrop, fxattrop, ...locks }
}

function entryFops(set: StripeSet): Partial<Fops> {
  return {
    lookup: (ctx, args) => lookup(set, ctx, args),
    create: (ctx, args) => entries.create(set, ctx, args),
    mknod: (ctx, args) => entries.mknod(set, ctx, args),
    mkdir: (ctx, args) => entries.mkdir(set, ctx, args),
    link: (ctx, args) => entries.link(set, ctx, args),
    unlink: (ctx, args) => entries.remove(set, ctx, 'unlink', args),
    rmdir: (ctx, args) => entries.remove(set, ctx, 'rmdir', args),
    rename: (ctx, args) => entries.rename(set, ctx, args),
    opendir: (ctx, args) => inode.onAll(set, false, child => child.opendir(ctx, args)),
    fsyncdir: (ctx, args) => inode.onAll(set, true, child => child.fsyncdir(ctx, args)),
    readdirp: async (ctx, args) => {
      const reply = await set.first.readdirp(ctx, args)
      return reply.ok ? { ...reply, entries: reply.entries.map(withoutPieceStat) } : reply
    },
  }
}

function dataFops(set: StripeSet): Partial<Fops> {
  return {
    open: async (ctx, args) => {
      const { loc } = args
      const flags = args.flags & ~OpenFlag.TRUNC
      const reply = await inode.onFile(set, ctx, loc, child => child.open(ctx, { ...args, flags }))
      const cut = reply.ok && flags !== args.flags ? await inode.empty(set, ctx, loc) : undefined
      return cut?.ok === false ? cut : reply
    },
    flush: (ctx, args) => {
      void set.sharedEnds.get(args.fd.inode)?.release()
      return inode.onFile(set, ctx, pathlessLoc(args.fd.inode), child => child.flush(ctx, args))
    },
    readv: (ctx, args) => readv(set, ctx, args),
    seek: (ctx, args) =>
      (args.xdata?.has(RESERVED_RANGES) === true ? listReserved : seek)(set, ctx, args),
    writev: (ctx, args) => writev(set, ctx, args),
    fallocate: (ctx, args) => allocate(set, ctx, 'fallocate', args),
    discard: (ctx, args) => allocate(set, ctx, 'discard', args),
    zerofill: (ctx, args) => allocate(set, ctx, 'zerofill', args),
    fsync: (ctx, args) => inode.fsync(set, ctx, args),
    truncate: (ctx, args) =>
      inode.truncate(set, ctx, { loc: args.loc, size: args.offset }, (child, guarded, offset) =>
        child.truncate(guarded, { ...args, offset }),
      ),
    ftruncate: (ctx, args) => {
      const target = { loc: pathlessLoc(args.fd.inode), size: args.offset }
      return inode.truncate(set, ctx, target, (child, guarded, offset) =>
        child.ftruncate(guarded, { ...args, offset }),
      )
    },
  }
}

function metadataFops(set: StripeSet): Partial<Fops> {
  return {
    stat: (ctx, args) => inode.stat(set, ctx, args.loc, child => child.stat(ctx, args)),
    fstat: (ctx, args) =>
      inode.stat(set, ctx, pathlessLoc(args.fd.inode), child => child.fstat(ctx, args)),
    setattr: (ctx, args) =>
      inode.setattr(set, ctx, args, (child, guarded) => child.setattr(guarded, args)),
    fsetattr: (ctx, args) => {
      const target = { loc: pathlessLoc(args.fd.inode), valid: args.valid }
      return inode.setattr(set, ctx, target, (child, guarded) => child.fsetattr(guarded, args))
    },
    getxattr: (ctx, args) => inode.getxattr(set, ctx, args, child => child.getxattr(ctx, args)),
    fgetxattr: (ctx, args) => {
      const target = { loc: pathlessLoc(args.fd.inode), name: args.name }
      return inode.getxattr(set, ctx, target, child => child.fgetxattr(ctx, args))
    },
    setxattr: async (ctx, args) => {
      const target = { loc: args.loc, keys: [...args.dict.keys()] }
      const reply = await inode.changeXattrs(set, ctx, target, (child, guarded) =>
        child.setxattr(guarded, args),
      )
      return (reply.ok && (await inode.fenceOthers(set, ctx, args))) || reply
    },
    fsetxattr: (ctx, args) => {
      const target = { loc: pathlessLoc(args.fd.inode), keys: [...args.dict.keys()] }
      return inode.changeXattrs(set, ctx, target, (child, guarded) =>
        child.fsetxattr(guarded, args),
      )
    },
    removexattr: (ctx, args) => {
      const target = { loc: args.loc, keys: removedKeys(args) }
      return inode.changeXattrs(set, ctx, target, (child, guarded) =>
        child.removexattr(guarded, args),
      )
    },
    fremovexattr: (ctx, args) => {
      const target = { loc: pathlessLoc(args.fd.inode), keys: removedKeys(args) }
      return inode.changeXattrs(set, ctx, target, (child, guarded) =>
        child.fremovexattr(guarded, args),
      )
    },
    statfs: (ctx, args) => inode.statfs(set, child => child.statfs(ctx, args)),
    ipc: (ctx, args) => inode.onAll(set, false, child => child.ipc(ctx, args)),
  }
}

/** With an empty name, the keys of xdata are the xattrs to remove. */
function removedKeys({ name, xdata }: Omit<FopArgs['removexattr'], 'loc'>): string[] {
  return name === '' ? [...(xdata?.keys() ?? [])] : [name]
}

function notify(set: StripeSet, event: GraphEvent, from: Subvolume): void {
  const { self } = set
  if (event.kind === 'inodelk-contention' && event.domain === END_DOMAIN) {
    const contended = self.inodes.find(event.gfid)
    if (contended !== undefined) void set.sharedEnds.get(contended)?.release()
    return
  }
  if (event.kind === 'cache-invalidation' && event.change.stat.isRegular)
    return self.notify({ ...event, change: { ...event.change, stat: EMPTY_IATT } })
  if (event.kind !== 'child-up' && event.kind !== 'child-down') return self.notify(event)
  const up = event.kind === 'child-up'
  if (up) set.gained(from.index)
  else set.lost(from.index)
  const ofOther = up ? undefined : 'some-descendent-down'
  set.report(from, set.hasQuorum(set.up), from === set.first ? event.kind : ofOther)
}

function create(self: Self): Xlator {
  if (self.children.length < 2 || self.children.length > CHILDREN_MAX)
    throw new OptionError(`${self.name} needs 2 to ${CHILDREN_MAX} subvolumes`)
  const set = new StripeSet(self)
  const xlator: Xlator = {
    ...firstChildFops(set),
    ...entryFops(set),
    ...dataFops(set),
    ...metadataFops(set),
    notify: (event, from) => notify(set, event, from),
    reconfigure: () => set.reconfigure(),
    capabilities: () => {
      const children = set.children.map(child => child.capabilities())
      const conditionalUnlink = children.every(child => child.conditionalUnlink)
      return { ...setCapabilities(children), conditionalUnlink }
    },
    dump: () => ({
      subvolumes: set.children.map(
        ({ name, index }) => `${name} ${set.isUp(index) ? 'up' : 'down'}`,
      ),
    }),
  }
  return layered(xlator, confiningExtensions([...HANDLED_EXTENSIONS, RESERVED_RANGES]))
}

export const stripe = defineXlator({
  type: 'cluster/stripe',
  options: stripeOptions,
  // For copy_file_range, callers fall back to reads and writes.
  declines: ['copy_file_range', 'rchecksum', 'lease'],
  create,
})
