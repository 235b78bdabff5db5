/**
 * Attributes on the wire: `gfx_iattx` (148 bytes, rpc/xdr glusterfs4-xdr.x) of program 400, and the
 * older `gf_iatt` (100 bytes) that callbacks carry. Written by hand: every reply has up to five.
 */

import { EMPTY_IATT, highWord, Iatt, longOf, majorOf, makedev, minorOf } from '@ashlar/core'
import type { Codec } from './codec.ts'
import type { Reader } from './reader.ts'
import type { Writer } from './writer.ts'

/** Of `gfx_iattx` from its size on. */
const NUMBERS_BYTES = 100

function setLong(view: DataView, at: number, value: number): void {
  view.setUint32(at, highWord(value))
  view.setUint32(at + 4, value)
}

/** `ia_rdev` has the major number in its upper half and the minor in its lower (iatt.h ia_makedev). */
function writeDevice(w: Writer, dev: number): void {
  if (dev === 0) {
    w.u64(0)
    return
  }
  w.u32(majorOf(dev))
  w.u32(minorOf(dev))
}

function readDevice(r: Reader): number {
  const major = r.u32()
  return makedev(major, r.u32())
}

export const iattx: Codec<Iatt> = {
  encode(w, v) {
    w.gfid(v.gfid)
    w.u64(v.flags)
    w.inodeNumber(v.gfid, v.ino)
    w.u64(v.dev)
    writeDevice(w, v.rdev)
    const at = w.reserve(NUMBERS_BYTES)
    const { view } = w
    setLong(view, at, v.size)
    setLong(view, at + 8, v.blocks)
    setLong(view, at + 16, v.attributes)
    setLong(view, at + 24, v.attributesMask)
    setLong(view, at + 32, v.atime)
    setLong(view, at + 40, v.mtime)
    setLong(view, at + 48, v.ctime)
    setLong(view, at + 56, v.btime)
    view.setUint32(at + 64, v.atimeNsec)
    view.setUint32(at + 68, v.mtimeNsec)
    view.setUint32(at + 72, v.ctimeNsec)
    view.setUint32(at + 76, v.btimeNsec)
    view.setUint32(at + 80, v.nlink)
    view.setUint32(at + 84, v.uid)
    view.setUint32(at + 88, v.gid)
    view.setUint32(at + 92, v.blksize)
    view.setUint32(at + 96, v.mode)
  },
  decode(r) {
    const v = new Iatt()
    v.gfid = r.gfid()
    v.flags = r.u64()
    v.ino = r.inodeNumber(8)
    v.dev = r.u64()
    v.rdev = readDevice(r)
    const at = r.skip(NUMBERS_BYTES)
    const { view } = r
    v.size = longOf(view.getUint32(at), view.getUint32(at + 4))
    v.blocks = longOf(view.getUint32(at + 8), view.getUint32(at + 12))
    v.attributes = longOf(view.getUint32(at + 16), view.getUint32(at + 20))
    v.attributesMask = longOf(view.getUint32(at + 24), view.getUint32(at + 28))
    v.atime = longOf(view.getInt32(at + 32), view.getUint32(at + 36))
    v.mtime = longOf(view.getInt32(at + 40), view.getUint32(at + 44))
    v.ctime = longOf(view.getInt32(at + 48), view.getUint32(at + 52))
    v.btime = longOf(view.getInt32(at + 56), view.getUint32(at + 60))
    v.atimeNsec = view.getUint32(at + 64)
    v.mtimeNsec = view.getUint32(at + 68)
    v.ctimeNsec = view.getUint32(at + 72)
    v.btimeNsec = view.getUint32(at + 76)
    v.nlink = view.getUint32(at + 80)
    v.uid = view.getUint32(at + 84)
    v.gid = view.getUint32(at + 88)
    v.blksize = view.getUint32(at + 92)
    v.mode = view.getUint32(at + 96)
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
    writeDevice(w, v.rdev)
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
    v.ino = r.inodeNumber(0)
    v.dev = r.u64()
    v.mode = r.u32()
    v.nlink = r.u32()
    v.uid = r.u32()
    v.gid = r.u32()
    v.rdev = readDevice(r)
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
