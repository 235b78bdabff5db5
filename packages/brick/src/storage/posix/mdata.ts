/**
 * A file's times as clients see them: `trusted.glusterfs.mdata`, set from the clock of the client
 * that made the change, so that all replicas agree. Facts: posix-metadata.c.
 *
 * The xattr is read once and cached with the inode, since only this process writes it. Times that
 * result from writes or entry operations are stored with the next fsync or close, or after a
 * second. A crash of the server loses at most that second, as on a local file system, and a crash
 * of the process nothing (`unstored-times.ts`).
 */

import {
  type Clock,
  type Ctx,
  highWord,
  type Iatt,
  isPostdated,
  longOf,
  type Mdata,
  MdataFlag,
} from '@ashlar/core'

export const MDATA_KEY = 'trusted.glusterfs.mdata'
export const MDATA_BYTES = 57
const VERSION = 1

const parsed = Buffer.alloc(MDATA_BYTES)
const parsedView = new DataView(parsed.buffer)

function parsedLong(offset: number): number {
  return longOf(parsedView.getInt32(offset), parsedView.getUint32(offset + 4))
}

/** Undefined for bytes of another length or version. */
export function parseMdata(value: Buffer): Mdata | undefined {
  if (value.length < MDATA_BYTES || value[0] !== VERSION) return undefined
  parsed.set(value.length === MDATA_BYTES ? value : value.subarray(0, MDATA_BYTES))
  return {
    ctime: parsedLong(9),
    ctimeNsec: parsedLong(17),
    mtime: parsedLong(25),
    mtimeNsec: parsedLong(33),
    atime: parsedLong(41),
    atimeNsec: parsedLong(49),
  }
}

const printed = Buffer.alloc(MDATA_BYTES).fill(VERSION, 0, 1)
const printedView = new DataView(printed.buffer)

/** Encodes the xattr into a buffer that the next call reuses. */
export function printMdata(mdata: Mdata): Buffer {
  printTime(9, mdata.ctime, mdata.ctimeNsec)
  printTime(25, mdata.mtime, mdata.mtimeNsec)
  printTime(41, mdata.atime, mdata.atimeNsec)
  return printed
}

function printTime(offset: number, sec: number, nsec: number): void {
  printedView.setUint32(offset, highWord(sec))
  printedView.setUint32(offset + 4, sec)
  printedView.setUint32(offset + 8, highWord(nsec))
  printedView.setUint32(offset + 12, nsec)
}

/** Which times a fop updates, and to what value. */
export interface Touch {
  readonly sec: number
  readonly nsec: number
  readonly ctime: boolean
  readonly mtime: boolean
  readonly atime: boolean
}

/**
 * The time update of a fop: the flags in the caller's credential, or `implied` if it has no time.
 * `parent` selects the flags for the parent directory.
 */
export function touchOf(
  clock: Clock,
  ctx: Ctx,
  implied: number,
  parent = false,
): Touch | undefined {
  const given = hasTime(ctx) ? ctx.time : undefined
  const all = given?.flags ?? implied
  const flags = parent ? all >> 3 : all & 7
  if (flags === 0) return undefined
  const now = given ?? clock.wall()
  return {
    sec: now.sec,
    nsec: now.nsec,
    ctime: (flags & MdataFlag.CTIME) !== 0,
    mtime: (flags & MdataFlag.MTIME) !== 0,
    atime: (flags & MdataFlag.ATIME) !== 0,
  }
}

export function hasTime({ time }: Ctx): boolean {
  return time !== undefined && time.sec !== 0
}

/** The same update at the start of its second, or a nanosecond after the last change if that is later. */
export function coarsened({ ctime, ctimeNsec }: Mdata, touch: Touch): Touch {
  if (touch.sec > ctime) return { ...touch, nsec: 0 }
  const nsec = (ctimeNsec + 1) % 1e9
  return { ...touch, sec: nsec === 0 ? ctime + 1 : ctime, nsec }
}

/** The times of a new object: all three are equal. */
export function freshMdata(touch: { sec: number; nsec: number }): Mdata {
  return {
    ctime: touch.sec,
    ctimeNsec: touch.nsec,
    mtime: touch.sec,
    mtimeNsec: touch.nsec,
    atime: touch.sec,
    atimeNsec: touch.nsec,
  }
}

/** Seconds that a stored time may be ahead of the brick's clock before it is considered wrong. */
const CLOCK_SKEW_SECONDS = 60

/**
 * Keeps the later of the stored and the new time, so that replicas agree in whatever order changes
 * arrive. A time in the future is replaced regardless, or it would hide every later change: an
 * mtime after the ctime, which only utimes can set, or any time that is ahead of the brick's clock
 * `nowSec`. Returns true if a time changed.
 */
export function applyTouch(mdata: Mdata, touch: Touch, nowSec: number): boolean {
  const replaces = (sec: number, nsec: number): boolean =>
    isLater(touch, sec, nsec) || sec > Math.max(nowSec, touch.sec) + CLOCK_SKEW_SECONDS
  const ctime = touch.ctime && replaces(mdata.ctime, mdata.ctimeNsec)
  const mtime = touch.mtime && (isPostdated(mdata) || replaces(mdata.mtime, mdata.mtimeNsec))
  const atime = touch.atime && replaces(mdata.atime, mdata.atimeNsec)
  if (ctime) {
    mdata.ctime = touch.sec
    mdata.ctimeNsec = touch.nsec
  }
  if (mtime) {
    mdata.mtime = touch.sec
    mdata.mtimeNsec = touch.nsec
  }
  if (atime) {
    mdata.atime = touch.sec
    mdata.atimeNsec = touch.nsec
  }
  return ctime || mtime || atime
}

/** Every change of times moves ctime. */
export function isChangedLater(one: Mdata, other: Mdata): boolean {
  return isLater({ sec: one.ctime, nsec: one.ctimeNsec }, other.ctime, other.ctimeNsec)
}

function isLater(touch: Pick<Touch, 'sec' | 'nsec'>, sec: number, nsec: number): boolean {
  return touch.sec > sec || (touch.sec === sec && touch.nsec > nsec)
}

/** The file system's own times, for an object without mdata. */
export function mdataOf(
  stat: Pick<Iatt, 'atime' | 'atimeNsec' | 'mtime' | 'mtimeNsec' | 'ctime' | 'ctimeNsec'>,
): Mdata {
  return {
    atime: stat.atime,
    atimeNsec: stat.atimeNsec,
    mtime: stat.mtime,
    mtimeNsec: stat.mtimeNsec,
    ctime: stat.ctime,
    ctimeNsec: stat.ctimeNsec,
  }
}
