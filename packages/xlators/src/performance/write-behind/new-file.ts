/**
 * NewFile: a file that this mount has just created, and whose attributes it therefore knows. It
 * decides which changes of them write-behind may acknowledge early. The bricks must be certain to
 * allow such a change, and it must take no access away from other users while it is delayed.
 */

import {
  BrickRules,
  type Ctx,
  type Fd,
  type GraphInfo,
  type Iatt,
  OpenFlag,
  SetAttr,
} from '@ashlar/core'

/** How long after its create a file counts as new: as long as md-cache trusts attributes. */
export const NEW_MS = 1000

const PERMISSIONS = 0o777
const GROUP_AND_OTHERS = 0o077
/** Set-id and sticky bits. A brick clears the former on its own, and both mark a migration. */
const SPECIAL_BITS = 0o7000
const ATIME = SetAttr.ATIME | SetAttr.ATIME_NOW
const MTIME = SetAttr.MTIME | SetAttr.MTIME_NOW
const DELAYABLE = SetAttr.MODE | SetAttr.UID | SetAttr.GID | ATIME | MTIME

/** A setattr that has been acknowledged, or several merged into one. */
export interface AttributeChange {
  readonly ctx: Ctx
  readonly stat: Iatt
  readonly valid: number
}

/** True if every brick is connected, and has reported that owner and mode alone decide a setattr. */
export function bricksArePredictable(graph: GraphInfo): boolean {
  const { watchedLeaves, brickCount, outgrownLeaves } = graph
  if (watchedLeaves.size !== brickCount || outgrownLeaves.size > 0) return false
  for (const rules of watchedLeaves.values())
    if ((rules & (BrickRules.IDENTITY | BrickRules.SETATTR)) !== 0) return false
  return true
}

/** True if write-behind may delay the changes that are made through the fd of a create. */
export function mayStartNew(fd: Fd, stat: Iatt): boolean {
  const writable = (fd.flags & OpenFlag.ACCMODE) !== OpenFlag.RDONLY
  return writable && stat.size === 0 && (stat.mode & SPECIAL_BITS) === 0
}

export class NewFile {
  readonly fd: Fd
  /** In monotonic time. */
  readonly until: number
  readonly #creator: number
  /** The attributes once everything acknowledged is done. Implicit changes of times are missing. */
  #expected: Iatt

  constructor(ctx: Ctx, fd: Fd, stat: Iatt, until: number) {
    this.fd = fd
    this.until = until
    this.#creator = ctx.uid
    this.#expected = stat.clone()
  }

  wrote(offset: number, length: number, appends: boolean): void {
    const { size } = this.#expected
    this.#expected.size = appends ? size + length : Math.max(size, offset + length)
  }

  mayDelay({ ctx, stat: to, valid }: AttributeChange): boolean {
    const { uid, gid, mode } = this.#expected
    const root = ctx.uid === 0
    if ((valid & ~DELAYABLE) !== 0 || ctx.uid !== this.#creator) return false
    if (!root && ctx.uid !== uid) return false
    if ((valid & SetAttr.UID) !== 0 && to.uid !== uid && !(root && uid === 0)) return false
    if ((valid & SetAttr.GID) !== 0 && to.gid !== gid) {
      if ((mode & GROUP_AND_OTHERS) !== 0 || !(root || to.gid === ctx.gid)) return false
    }
    if ((valid & SetAttr.MODE) === 0) return true
    return (to.mode & SPECIAL_BITS) === 0 && (mode & ~to.mode & GROUP_AND_OTHERS) === 0
  }

  /** Records a delayed change, and returns the attributes to report. */
  changed(change: AttributeChange): Iatt {
    const expected = applied(this.#expected, change)
    this.#expected = expected.clone()
    return expected
  }
}

/** One setattr with the effect of both. */
export function merged(earlier: AttributeChange, later: AttributeChange): AttributeChange {
  let kept = earlier.valid
  for (const time of [ATIME, MTIME]) if ((later.valid & time) !== 0) kept &= ~time
  return { ctx: later.ctx, stat: applied(earlier.stat, later), valid: kept | later.valid }
}

function applied(before: Iatt, { stat: to, valid }: AttributeChange): Iatt {
  const stat = before.clone()
  if ((valid & SetAttr.MODE) !== 0) stat.mode = before.type | (to.mode & PERMISSIONS)
  if ((valid & SetAttr.UID) !== 0) stat.uid = to.uid
  if ((valid & SetAttr.GID) !== 0) stat.gid = to.gid
  if ((valid & SetAttr.ATIME) !== 0) {
    stat.atime = to.atime
    stat.atimeNsec = to.atimeNsec
  }
  if ((valid & SetAttr.MTIME) !== 0) {
    stat.mtime = to.mtime
    stat.mtimeNsec = to.mtimeNsec
  }
  return stat
}
