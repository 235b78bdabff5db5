/**
 * Fops on entries of directories, and lookup.
 */

import {
  Dict,
  EMPTY_IATT,
  Errno,
  failure,
  type Fops,
  type Loc,
  NULL_GFID,
  UpcallFlag,
  withoutKey,
} from '@ashlar/core'
import { ONLY_SUBVOLUME, SURVIVOR } from '@ashlar/formats'
import { fopProgram } from '@ashlar/wire'
import { gfidOf, type Link, openFlagsToWire, parentGfidOf } from './link.ts'
import { RemoteFd } from './remote-fd.ts'

const P = fopProgram.procedures

type EntryFops = Pick<
  Fops,
  'lookup' | 'mknod' | 'mkdir' | 'symlink' | 'create' | 'link' | 'unlink' | 'rmdir' | 'rename'
>

const SURVIVOR_REQUEST = new Dict().setUint(SURVIVOR, 1)

function requestSurvivor({ peer }: Link, xdata: Dict | undefined): Dict | undefined {
  if (!peer.capabilities.isAshlar) return xdata
  return xdata?.clone().setUint(SURVIVOR, 1) ?? SURVIVOR_REQUEST
}

/** The xdata of a request that changes a name, without `ONLY_SUBVOLUME` for GlusterFS, which would store it as an xattr. */
function understood({ peer }: Link, xdata: Dict | undefined): Dict | undefined {
  return peer.capabilities.isAshlar ? xdata : withoutKey(xdata, ONLY_SUBVOLUME)
}

/** The caches expect the inode of their dentry to lose a link, but another client may have given the name to a different file. */
function invalidateSurvivor({ self }: Link, { parent, name }: Loc, reply: Dict | undefined): void {
  const gfid = reply?.getGfid(SURVIVOR)
  if (gfid === undefined || (parent && self.inodes.child(parent, name)?.gfid) === gfid) return
  const stats = { stat: EMPTY_IATT, parentStat: EMPTY_IATT, oldParentStat: EMPTY_IATT }
  const change = { gfid, flags: UpcallFlag.NLINK, expireTime: 0, watched: { name: '' }, ...stats }
  self.notify({ kind: 'cache-invalidation', change })
}

/** The fops of the entry family over one link. */
export function entryFops(link: Link): EntryFops {
  return {
    async lookup(ctx, { loc, xdata }) {
      const gfid = gfidOf(loc)
      const pargfid = loc.name === '' ? NULL_GFID : parentGfidOf(loc)
      if (gfid === NULL_GFID && pargfid === NULL_GFID) return failure(Errno.EINVAL)
      const reply = await link.call(P.LOOKUP, ctx, {
        gfid,
        pargfid,
        flags: 0,
        name: loc.name,
        xdata,
      })
      if ('ok' in reply) return reply
      const { stat, postparent } = reply
      // The name now refers to another file, so the cached inode is stale.
      const known = loc.inode.gfid
      if (known !== NULL_GFID && known !== stat.gfid) return failure(Errno.ESTALE, reply.xdata)
      return { ok: true, xdata: reply.xdata, stat, postparent }
    },

    async mknod(ctx, { loc, mode, rdev, umask, xdata, whole }) {
      // A moved brick forwards its fops. Its successor would create the file without the content.
      if (whole !== undefined) return failure(Errno.EOPNOTSUPP)
      const pargfid = parentGfidOf(loc)
      const reply = await link.call(P.MKNOD, ctx, {
        pargfid,
        rdev,
        mode,
        umask,
        name: loc.name,
        xdata: understood(link, xdata),
      })
      if ('ok' in reply) return reply
      const { stat, preparent, postparent } = reply
      return { ok: true, xdata: reply.xdata, stat, preparent, postparent }
    },

    async mkdir(ctx, { loc, mode, umask, xdata }) {
      const pargfid = parentGfidOf(loc)
      const reply = await link.call(P.MKDIR, ctx, {
        pargfid,
        mode,
        umask,
        name: loc.name,
        xdata: understood(link, xdata),
      })
      if ('ok' in reply) return reply
      const { stat, preparent, postparent } = reply
      return { ok: true, xdata: reply.xdata, stat, preparent, postparent }
    },

    async symlink(ctx, { loc, target, umask, xdata }) {
      const pargfid = parentGfidOf(loc)
      const reply = await link.call(P.SYMLINK, ctx, {
        pargfid,
        name: loc.name,
        umask,
        target,
        xdata: understood(link, xdata),
      })
      if ('ok' in reply) return reply
      const { stat, preparent, postparent } = reply
      return { ok: true, xdata: reply.xdata, stat, preparent, postparent }
    },

    async create(ctx, { loc, fd, flags, mode, umask, xdata }) {
      const reply = await link.call(P.CREATE, ctx, {
        pargfid: parentGfidOf(loc),
        flags: openFlagsToWire(flags),
        mode,
        umask,
        name: loc.name,
        xdata: understood(link, xdata),
      })
      if ('ok' in reply) return reply
      const { stat, preparent, postparent } = reply
      fd.hasCreated = true
      link.fds.add(fd, new RemoteFd(stat.gfid, reply.fd, flags, false), ctx)
      return { ok: true, xdata: reply.xdata, stat, preparent, postparent }
    },

    async link(ctx, { oldloc, newloc, xdata }) {
      const reply = await link.call(P.LINK, ctx, {
        oldgfid: gfidOf(oldloc),
        newpargfid: parentGfidOf(newloc),
        newname: newloc.name,
        xdata: understood(link, xdata),
      })
      if ('ok' in reply) return reply
      const { stat, preparent, postparent } = reply
      return { ok: true, xdata: reply.xdata, stat, preparent, postparent }
    },

    async unlink(ctx, { loc, xflags, xdata }) {
      const pargfid = parentGfidOf(loc)
      const reply = await link.call(P.UNLINK, ctx, {
        pargfid,
        name: loc.name,
        xflags,
        xdata: requestSurvivor(link, understood(link, xdata)),
      })
      if ('ok' in reply) return reply
      invalidateSurvivor(link, loc, reply.xdata)
      const { prestat, poststat } = reply
      return { ok: true, xdata: reply.xdata, preparent: prestat, postparent: poststat }
    },

    async rmdir(ctx, { loc, xflags, xdata }) {
      const pargfid = parentGfidOf(loc)
      const reply = await link.call(P.RMDIR, ctx, {
        pargfid,
        xflags,
        name: loc.name,
        xdata: understood(link, xdata),
      })
      if ('ok' in reply) return reply
      const { prestat, poststat } = reply
      return { ok: true, xdata: reply.xdata, preparent: prestat, postparent: poststat }
    },

    async rename(ctx, { oldloc, newloc, xdata }) {
      const reply = await link.call(P.RENAME, ctx, {
        oldpargfid: parentGfidOf(oldloc),
        newpargfid: parentGfidOf(newloc),
        oldname: oldloc.name,
        newname: newloc.name,
        xdata: requestSurvivor(link, understood(link, xdata)),
      })
      if ('ok' in reply) return reply
      invalidateSurvivor(link, newloc, reply.xdata)
      const { stat, preoldparent, postoldparent, prenewparent, postnewparent } = reply
      return {
        ok: true,
        xdata: reply.xdata,
        stat,
        preoldparent,
        postoldparent,
        prenewparent,
        postnewparent,
      }
    },
  }
}
