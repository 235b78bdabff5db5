/**
 * Fops on open files and directories. An fd that is not open on this brick goes as "anonymous":
 * the brick then takes the gfid.
 */

import {
  Dict,
  Errno,
  failure,
  type Fops,
  gfidInode,
  type Iatt,
  LOCK_INFO,
  NULL_GFID,
} from '@ashlar/core'
import type { Recyclable } from '@ashlar/transport'
import { fopProgram } from '@ashlar/wire'
import type { Link } from './link.ts'
import { writev } from './write.ts'

const P = fopProgram.procedures

type FdFops = Pick<
  Fops,
  | 'fstat'
  | 'readv'
  | 'writev'
  | 'flush'
  | 'fsync'
  | 'fsyncdir'
  | 'ftruncate'
  | 'fsetattr'
  | 'fsetxattr'
  | 'fgetxattr'
  | 'fremovexattr'
  | 'fxattrop'
  | 'readdir'
  | 'readdirp'
  | 'rchecksum'
  | 'fallocate'
  | 'discard'
  | 'zerofill'
  | 'seek'
  | 'copy_file_range'
>

/** `GFID_XATTR_KEY` */
const GFID_KEY = 'trusted.gfid'
const GFID_BYTES = 16

/**
 * Corrects a stale gfid in a readdirp entry. A GlusterFS brick takes the gfid from its inode table,
 * which keeps the old file's if a rename over the name raced with a listing. A client would then
 * read and write the wrong file. The xattr comes from the file itself.
 */
function correctGfid(entry: {
  ino: bigint
  readonly stat: Iatt
  readonly dict: Dict | undefined
}): void {
  const { stat, dict } = entry
  const gfid = dict?.getGfid(GFID_KEY)
  if (gfid === undefined) return
  dict?.delete(GFID_KEY)
  if (stat.gfid === NULL_GFID || stat.gfid === gfid) return
  stat.gfid = gfid
  entry.ino = gfidInode(gfid)
}

/** The fops of the fd family over one link. */
export function fdFops(link: Link): FdFops {
  const { cookies } = link
  return {
    async fstat(ctx, { fd, xdata }) {
      const number = link.fdNumber(fd)
      const reply = await link.call(P.FSTAT, ctx, { gfid: fd.inode.gfid, fd: number, xdata })
      if ('ok' in reply) return reply
      return { ok: true, xdata: reply.xdata, stat: reply.stat }
    },

    async readv(ctx, { fd, size, offset, flags, xdata }) {
      const number = link.fdNumber(fd)
      const { gfid } = fd.inode
      const reply = await link.call(P.READ, ctx, { gfid, fd: number, offset, size, flags, xdata })
      if ('ok' in reply) return reply
      const { data, stat, errno } = reply
      // The data is the rest of the record, and its length must match op_ret.
      if (data.length !== reply.ret) return failure(Errno.EIO)
      const { done } = reply as Recyclable
      return { ok: true, xdata: reply.xdata, data, stat, eof: errno === Errno.ENOENT, done }
    },

    writev: (ctx, args) => writev(link, ctx, args),

    async flush(ctx, { fd, xdata }) {
      const number = link.fdNumber(fd)
      // On an Ashlar brick, flush does nothing but release the owner's locks.
      if (link.peer.capabilities.isAshlar && !link.fds.mayHoldLocks(fd)) return { ok: true }
      const reply = await link.call(P.FLUSH, ctx, { gfid: fd.inode.gfid, fd: number, xdata })
      return 'ok' in reply ? reply : { ok: true, xdata: reply.xdata }
    },

    async fsync(ctx, { fd, datasync, xdata }) {
      const number = link.fdNumber(fd)
      const reply = await link.call(P.FSYNC, ctx, {
        gfid: fd.inode.gfid,
        fd: number,
        datasync: datasync ? 1 : 0,
        xdata,
      })
      if ('ok' in reply) return reply
      const { prestat, poststat } = reply
      return { ok: true, xdata: reply.xdata, prestat, poststat }
    },

    async fsyncdir(ctx, { fd, datasync, xdata }) {
      const number = link.fdNumber(fd)
      const reply = await link.call(P.FSYNCDIR, ctx, {
        gfid: fd.inode.gfid,
        fd: number,
        datasync: datasync ? 1 : 0,
        xdata,
      })
      return 'ok' in reply ? reply : { ok: true, xdata: reply.xdata }
    },

    async ftruncate(ctx, { fd, offset, xdata }) {
      const number = link.writableNumber(fd)
      if (typeof number !== 'number') return number
      const { gfid } = fd.inode
      const reply = await link.call(P.FTRUNCATE, ctx, { gfid, fd: number, offset, xdata })
      if ('ok' in reply) return reply
      const { prestat, poststat } = reply
      return { ok: true, xdata: reply.xdata, prestat, poststat }
    },

    async fsetattr(ctx, { fd, stat, valid, xdata }) {
      const number = link.fdNumber(fd)
      const { gfid } = fd.inode
      const reply = await link.call(P.FSETATTR, ctx, { gfid, fd: number, stat, valid, xdata })
      if ('ok' in reply) return reply
      const { prestat, poststat } = reply
      return { ok: true, xdata: reply.xdata, prestat, poststat }
    },

    async fsetxattr(ctx, { fd, dict, flags, xdata }) {
      const number = link.fdNumber(fd)
      if (dict.has(LOCK_INFO)) link.fds.markLocking(fd)
      const { gfid } = fd.inode
      const reply = await link.call(P.FSETXATTR, ctx, { gfid, fd: number, flags, dict, xdata })
      return 'ok' in reply ? reply : { ok: true, xdata: reply.xdata }
    },

    async fgetxattr(ctx, { fd, name, xdata }) {
      const number = link.fdNumber(fd)
      const { gfid } = fd.inode
      const named = name === '' ? 0 : 1
      const reply = await link.call(P.FGETXATTR, ctx, { gfid, fd: number, named, name, xdata })
      if ('ok' in reply) return reply
      return { ok: true, xdata: reply.xdata, dict: reply.dict ?? new Dict() }
    },

    async fremovexattr(ctx, { fd, name, xdata }) {
      const number = link.fdNumber(fd)
      const { gfid } = fd.inode
      const reply = await link.call(P.FREMOVEXATTR, ctx, { gfid, fd: number, name, xdata })
      return 'ok' in reply ? reply : { ok: true, xdata: reply.xdata }
    },

    async fxattrop(ctx, { fd, op, dict, xdata }) {
      const number = link.fdNumber(fd)
      const { gfid } = fd.inode
      const reply = await link.call(P.FXATTROP, ctx, { gfid, fd: number, op, dict, xdata })
      if ('ok' in reply) return reply
      return { ok: true, xdata: reply.xdata, dict: reply.dict ?? new Dict() }
    },

    async readdir(ctx, { fd, size, offset, xdata }) {
      const number = link.fdNumber(fd)
      const reply = await link.call(P.READDIR, ctx, {
        gfid: fd.inode.gfid,
        fd: number,
        offset: cookies.decode(offset),
        size,
        xdata,
      })
      if ('ok' in reply) return reply
      const entries = reply.entries.map(each => ({
        name: each.name,
        ino: each.ino,
        offset: cookies.encode(each.offset),
        type: each.type,
      }))
      return { ok: true, xdata: reply.xdata, entries, eof: reply.errno === Errno.ENOENT }
    },

    async readdirp(ctx, { fd, size, offset, xdata }) {
      const number = link.fdNumber(fd)
      // An Ashlar brick returns the gfid of every entry without being asked for it.
      const asksGfids = !link.peer.capabilities.isAshlar
      const reply = await link.call(P.READDIRP, ctx, {
        gfid: fd.inode.gfid,
        fd: number,
        offset: cookies.decode(offset),
        size,
        xdata: asksGfids ? (xdata?.clone() ?? new Dict()).setUint(GFID_KEY, GFID_BYTES) : xdata,
      })
      if ('ok' in reply) return reply
      if (asksGfids) for (const entry of reply.entries) correctGfid(entry)
      const entries = reply.entries.map(each => ({
        name: each.name,
        ino: each.ino,
        offset: cookies.encode(each.offset),
        type: each.type,
        stat: each.stat,
        dict: each.dict,
      }))
      return { ok: true, xdata: reply.xdata, entries, eof: reply.errno === Errno.ENOENT }
    },

    async rchecksum(ctx, { fd, offset, length, xdata }) {
      const number = link.fdNumber(fd)
      const { gfid } = fd.inode
      const reply = await link.call(P.RCHECKSUM, ctx, {
        gfid,
        fd: number,
        offset,
        length,
        flags: 0,
        xdata,
      })
      if ('ok' in reply) return reply
      const { flags, weak, strong } = reply
      return { ok: true, xdata: reply.xdata, flags, weak, strong }
    },

    async fallocate(ctx, { fd, flags, offset, length, xdata }) {
      const number = link.writableNumber(fd)
      if (typeof number !== 'number') return number
      const { gfid } = fd.inode
      const reply = await link.call(P.FALLOCATE, ctx, {
        gfid,
        fd: number,
        flags,
        offset,
        size: length,
        xdata,
      })
      if ('ok' in reply) return reply
      const { prestat, poststat } = reply
      return { ok: true, xdata: reply.xdata, prestat, poststat }
    },

    async discard(ctx, { fd, offset, length, xdata }) {
      const number = link.writableNumber(fd)
      if (typeof number !== 'number') return number
      const { gfid } = fd.inode
      const reply = await link.call(P.DISCARD, ctx, {
        gfid,
        fd: number,
        offset,
        size: length,
        xdata,
      })
      if ('ok' in reply) return reply
      const { prestat, poststat } = reply
      return { ok: true, xdata: reply.xdata, prestat, poststat }
    },

    async zerofill(ctx, { fd, offset, length, xdata }) {
      const number = link.writableNumber(fd)
      if (typeof number !== 'number') return number
      const { gfid } = fd.inode
      const reply = await link.call(P.ZEROFILL, ctx, {
        gfid,
        fd: number,
        offset,
        size: length,
        xdata,
      })
      if ('ok' in reply) return reply
      const { prestat, poststat } = reply
      return { ok: true, xdata: reply.xdata, prestat, poststat }
    },

    async seek(ctx, { fd, offset, what, xdata }) {
      const number = link.fdNumber(fd)
      const { gfid } = fd.inode
      const reply = await link.call(P.SEEK, ctx, { gfid, fd: number, offset, what, xdata })
      if ('ok' in reply) return reply
      return { ok: true, xdata: reply.xdata, offset: reply.offset }
    },

    async copy_file_range(ctx, args) {
      const { source, sourceOffset, target, targetOffset, length, flags, xdata } = args
      const sourceFd = link.fdNumber(source)
      const targetFd = link.writableNumber(target)
      if (typeof targetFd !== 'number') return targetFd
      const reply = await link.call(P.COPY_FILE_RANGE, ctx, {
        sourceGfid: source.inode.gfid,
        targetGfid: target.inode.gfid,
        sourceFd,
        targetFd,
        sourceOffset,
        targetOffset,
        length,
        flags,
        xdata,
      })
      if ('ok' in reply) return reply
      const { stat, prestat, poststat } = reply
      return { ok: true, xdata: reply.xdata, copied: reply.ret, stat, prestat, poststat }
    },
  }
}
