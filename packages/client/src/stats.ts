/** Stats, Dirent and StatFs as node:fs has them. */

/// <reference lib="esnext.temporal" />

import type { Stats as NodeStats } from 'node:fs'
import {
  direntType,
  gfidInode,
  gfidText,
  type Iatt,
  S_IFBLK,
  S_IFCHR,
  S_IFDIR,
  S_IFIFO,
  S_IFLNK,
  S_IFMT,
  S_IFREG,
  S_IFSOCK,
  type Statfs,
} from '@ashlar/core'

/** The file type predicates of Stats and Dirent. */
class Kind {
  readonly #type: number

  constructor(type: number) {
    this.#type = type
  }

  isFile(): boolean {
    return this.#type === S_IFREG
  }
  isDirectory(): boolean {
    return this.#type === S_IFDIR
  }
  isSymbolicLink(): boolean {
    return this.#type === S_IFLNK
  }
  isFIFO(): boolean {
    return this.#type === S_IFIFO
  }
  isSocket(): boolean {
    return this.#type === S_IFSOCK
  }
  isBlockDevice(): boolean {
    return this.#type === S_IFBLK
  }
  isCharacterDevice(): boolean {
    return this.#type === S_IFCHR
  }
}

/** `Temporal.Instant`, if the program's types have it. */
type Instant = NodeStats['mtimeInstant']

/** Attributes of a file. Beyond node:fs: `gfid`, its identity on every brick. */
export class Stats extends Kind {
  readonly dev: number
  /** The last 8 bytes of the gfid; rounded where a number cannot hold them. */
  readonly ino: number
  readonly mode: number
  readonly nlink: number
  readonly uid: number
  readonly gid: number
  readonly rdev: number
  readonly size: number
  readonly blksize: number
  readonly blocks: number
  readonly atimeMs: number
  readonly mtimeMs: number
  readonly ctimeMs: number
  readonly birthtimeMs: number
  readonly gfid: string
  readonly #stat: Iatt

  constructor(stat: Iatt) {
    super(stat.mode & S_IFMT)
    this.#stat = stat.clone()
    this.dev = stat.dev
    this.ino = Number(gfidInode(stat.gfid))
    this.mode = stat.mode
    this.nlink = stat.nlink
    this.uid = stat.uid
    this.gid = stat.gid
    this.rdev = stat.rdev
    this.size = stat.size
    this.blksize = stat.blksize
    this.blocks = stat.blocks
    this.atimeMs = milliseconds(stat.atime, stat.atimeNsec)
    this.mtimeMs = milliseconds(stat.mtime, stat.mtimeNsec)
    this.ctimeMs = milliseconds(stat.ctime, stat.ctimeNsec)
    this.birthtimeMs = stat.btime === 0 ? this.ctimeMs : milliseconds(stat.btime, stat.btimeNsec)
    this.gfid = gfidText(stat.gfid)
  }

  get atime(): Date {
    return new Date(Number(this.atimeMs))
  }
  get mtime(): Date {
    return new Date(Number(this.mtimeMs))
  }
  get ctime(): Date {
    return new Date(Number(this.ctimeMs))
  }
  get birthtime(): Date {
    return new Date(Number(this.birthtimeMs))
  }

  get atimeInstant(): Instant {
    return instant(this.#stat.atime, this.#stat.atimeNsec)
  }
  get mtimeInstant(): Instant {
    return instant(this.#stat.mtime, this.#stat.mtimeNsec)
  }
  get ctimeInstant(): Instant {
    return instant(this.#stat.ctime, this.#stat.ctimeNsec)
  }
  get birthtimeInstant(): Instant {
    const { btime, btimeNsec } = this.#stat
    return btime === 0 ? this.ctimeInstant : instant(btime, btimeNsec)
  }
}

function instant(sec: number, nsec: number): Instant {
  return new Temporal.Instant(nanoseconds(sec, nsec))
}

function nanoseconds(sec: number, nsec: number): bigint {
  return BigInt(sec) * 1_000_000_000n + BigInt(nsec)
}

function milliseconds(sec: number, nsec: number): number {
  return sec * 1000 + nsec / 1e6
}

/** An entry of a directory. */
export class Dirent extends Kind {
  readonly name: string
  /** The directory it is in. */
  readonly parentPath: string

  constructor(name: string, parentPath: string, type: number) {
    super(type << 12)
    this.name = name
    this.parentPath = parentPath
  }

  get path(): string {
    return this.parentPath
  }
}

/** The d_type of an entry, taken from its attributes if it is DT_UNKNOWN. */
export function entryType(entry: { readonly type: number; readonly stat?: Iatt }): number {
  return entry.type !== 0 || entry.stat === undefined ? entry.type : direntType(entry.stat.mode)
}

/** Sizes of the volume. */
export interface StatFs {
  readonly type: number
  readonly bsize: number
  readonly frsize: number
  readonly blocks: number
  readonly bfree: number
  readonly bavail: number
  readonly files: number
  readonly ffree: number
}

/** linux/magic.h FUSE_SUPER_MAGIC, as statfs(2) returns for a mounted volume. */
const TYPE = 0x65735546

export function statFs(statfs: Statfs): StatFs {
  const { frsize, bsize, blocks, bfree, bavail, files, ffree } = statfs
  // Counts are in units of frsize, but programs multiply them by bsize too.
  const unit = frsize || bsize
  return { type: TYPE, bsize: unit, frsize: unit, blocks, bfree, bavail, files, ffree }
}

type Counts =
  'dev' | 'ino' | 'mode' | 'nlink' | 'uid' | 'gid' | 'rdev' | 'size' | 'blksize' | 'blocks'
type Times = 'atime' | 'mtime' | 'ctime' | 'birthtime'

/** The result of `stat` with `bigint`: exact inode numbers, and times in nanoseconds too. */
export type BigIntStats = Omit<Stats, Counts | `${Times}Ms`> &
  Readonly<Record<Counts | `${Times}Ms` | `${Times}Ns`, bigint>>

export interface StatOptions {
  readonly bigint?: boolean
  readonly signal?: AbortSignal | undefined
}

/** The options of a call that returns `Stats`, and of one that returns `BigIntStats`. */
export type NumberStatOptions = StatOptions & { readonly bigint?: false }
export type BigIntStatOptions = StatOptions & { readonly bigint: true }

export function statsOf(stat: Iatt, options: StatOptions | undefined): Stats | BigIntStats {
  const stats = new Stats(stat)
  if (options?.bigint !== true) return stats
  const ctimeNs = nanoseconds(stat.ctime, stat.ctimeNsec)
  return Object.assign(stats, withBigInts(stats), {
    ino: gfidInode(stat.gfid),
    atimeNs: nanoseconds(stat.atime, stat.atimeNsec),
    mtimeNs: nanoseconds(stat.mtime, stat.mtimeNsec),
    ctimeNs,
    birthtimeNs: stat.btime === 0 ? ctimeNs : nanoseconds(stat.btime, stat.btimeNsec),
  }) as unknown as BigIntStats
}

/** The numeric properties of `values` as bigints. */
export function withBigInts(values: object): Record<string, bigint> {
  const numbers = Object.entries(values).filter(([, value]) => typeof value === 'number')
  return Object.fromEntries(
    numbers.map(([key, value]) => [key, BigInt(Math.floor(value as number))]),
  )
}
