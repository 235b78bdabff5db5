/**
 * Attributes on the wire: `gfx_iattx` (148 bytes, rpc/xdr glusterfs4-xdr.x) of program 400, and the
 * older `gf_iatt` (100 bytes) that callbacks carry. Written by hand: every reply has up to five.
 */

import { EMPTY_IATT, Iatt, longOf, majorOf, makedev, minorOf, setLong } from '@ashlar/core'
import type { Codec } from './codec.ts'

/** The part of `gfx_iattx` that follows its inode number. */
const NUMBERS_BYTES = 116

/** `ia_rdev` has the major number in its upper half and the minor in its lower (iatt.h ia_makedev). */
function setDevice(view: DataView, at: number, dev: number): void {
  view.setUint32(at, dev === 0 ? 0 : majorOf(dev))
  view.setUint32(at + 4, dev === 0 ? 0 : minorOf(dev))
}

/** The inode number at `at`; undefined if it equals the last 8 bytes of the gfid that ends at `gfidEnd`. */
function inodeNumberAt(view: DataView, at: number, gfidEnd: number): bigint | undefined {
  const isOfGfid =
    view.getInt32(at) === view.getInt32(gfidEnd - 8) &&
    view.getInt32(at + 4) === view.getInt32(gfidEnd - 4)
  return isOfGfid ? undefined : view.getBigUint64(at)
}

export const iattx: Codec<Iatt> = {
  encode(w, v) {
    w.gfid(v.gfid)
    w.u64(v.flags)
    w.inodeNumber(v.gfid, v.ino)
    const at = w.reserve(NUMBERS_BYTES)
    const { view } = w
    setLong(view, at, v.dev)
    setDevice(view, at + 8, v.rdev)
    setLong(view, at + 16, v.size)
    setLong(view, at + 24, v.blocks)
    setLong(view, at + 32, v.attributes)
    setLong(view, at + 40, v.attributesMask)
    setLong(view, at + 48, v.atime)
    setLong(view, at + 56, v.mtime)
    setLong(view, at + 64, v.ctime)
    setLong(view, at + 72, v.btime)
    view.setUint32(at + 80, v.atimeNsec)
    view.setUint32(at + 84, v.mtimeNsec)
    view.setUint32(at + 88, v.ctimeNsec)
    view.setUint32(at + 92, v.btimeNsec)
    view.setUint32(at + 96, v.nlink)
    view.setUint32(at + 100, v.uid)
    view.setUint32(at + 104, v.gid)
    view.setUint32(at + 108, v.blksize)
    view.setUint32(at + 112, v.mode)
  },
  decode(r) {
    const v = new Iatt()
    v.gfid = r.gfid()
    const head = r.skip(16 + NUMBERS_BYTES)
    const at = head + 16
    const { view } = r
    v.flags = longOf(view.getUint32(head), view.getUint32(head + 4))
    v.ino = inodeNumberAt(view, head + 8, head)
    v.dev = longOf(view.getUint32(at), view.getUint32(at + 4))
    v.rdev = makedev(view.getUint32(at + 8), view.getUint32(at + 12))
    v.size = longOf(view.getUint32(at + 16), view.getUint32(at + 20))
    v.blocks = longOf(view.getUint32(at + 24), view.getUint32(at + 28))
    v.attributes = longOf(view.getUint32(at + 32), view.getUint32(at + 36))
    v.attributesMask = longOf(view.getUint32(at + 40), view.getUint32(at + 44))
    v.atime = longOf(view.getInt32(at + 48), view.getUint32(at + 52))
    v.mtime = longOf(view.getInt32(at + 56), view.getUint32(at + 60))
    v.ctime = longOf(view.getInt32(at + 64), view.getUint32(at + 68))
    v.btime = longOf(view.getInt32(at + 72), view.getUint32(at + 76))
    v.atimeNsec = view.getUint32(at + 80)
    v.mtimeNsec = view.getUint32(at + 84)
    v.ctimeNsec = view.getUint32(at + 88)
    v.btimeNsec = view.getUint32(at + 92)
    v.nlink = view.getUint32(at + 96)
    v.uid = view.getUint32(at + 100)
    v.gid = view.getUint32(at + 104)
    v.blksize = view.getUint32(at + 108)
    v.mode = view.getUint32(at + 112)
    return v
  },
  zero: EMPTY_IATT,
}

/** Seconds have 32 bits here; flags and birth time are not carried. */
export const iattOld: Codec<Iatt> = {
  encode(w, v) {
    w.gfid(v.gfid)
    w.inodeNumber(v.gfid, v.ino)
    w.u64(v.dev)
    w.u32(v.mode)
    w.u32(v.nlink)
    w.u32(v.uid)
    w.u32(v.gid)
    w.u32(majorOf(v.rdev))
    w.u32(minorOf(v.rdev))
    w.u64(v.size)
    w.u32(v.blksize)
    w.u64(v.blocks)
    w.u32(v.atime)
    w.u32(v.atimeNsec)
    w.u32(v.mtime)
    w.u32(v.mtimeNsec)
    w.u32(v.ctime)
    w.u32(v.ctimeNsec)
  },
  decode(r) {
    const v = new Iatt()
    v.gfid = r.gfid()
    const at = r.skip(8)
    v.ino = inodeNumberAt(r.view, at, at)
    v.dev = r.u64()
    v.mode = r.u32()
    v.nlink = r.u32()
    v.uid = r.u32()
    v.gid = r.u32()
    v.rdev = makedev(r.u32(), r.u32())
    v.size = r.u64()
    v.blksize = r.u32()
    v.blocks = r.u64()
    v.atime = r.u32()
    v.atimeNsec = r.u32()
    v.mtime = r.u32()
    v.mtimeNsec = r.u32()
    v.ctime = r.u32()
    v.ctimeNsec = r.u32()
    return v
  },
  zero: EMPTY_IATT,
}
