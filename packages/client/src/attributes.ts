/** Converts callers' arguments to attributes. A time is seconds since 1970, a string or a Date. */

import { types } from 'node:util'
import { type Clock, Errno, Iatt, SetAttr } from '@ashlar/core'
import { integer, invalidType, UINT32_MAX } from './arguments.ts'
import { FsError, type Operation } from './errors.ts'

export type TimeLike = number | string | Date

/** Attributes that hold both times. A negative number means `now`, as in node:fs. */
export function timesOf(
  atime: TimeLike,
  mtime: TimeLike,
  clock: Clock,
  operation: Operation,
): Iatt {
  const [accessed, modified] = [secondsOf(atime, clock), secondsOf(mtime, clock)]
  if (![accessed, modified].every(each => Number.isSafeInteger(Math.floor(each))))
    throw new FsError(Errno.EINVAL, operation)
  const stat = new Iatt()
  ;[stat.atime, stat.atimeNsec] = split(accessed)
  ;[stat.mtime, stat.mtimeNsec] = split(modified)
  return stat
}

function secondsOf(time: TimeLike, clock: Clock): number {
  if (types.isDate(time)) return time.getTime() / 1000
  if (typeof time === 'string' && !Number.isNaN(Number(time))) return Number(time)
  if (typeof time !== 'number' || !Number.isFinite(time))
    throw invalidType('time', 'an instance of Date or a time in seconds', time)
  if (time >= 0) return time
  const { sec, nsec } = clock.wall()
  return sec + nsec / 1e9
}

function split(seconds: number): [sec: number, nsec: number] {
  const sec = Math.floor(seconds)
  // For current dates a double has only microsecond precision.
  return [sec, Math.min(Math.round((seconds - sec) * 1e6), 999_999) * 1000]
}

/** The attributes and `valid` mask for chown. An id of -1 is left unchanged. */
export function owner(uid: number, gid: number): [Iatt, number] {
  const stat = new Iatt()
  stat.uid = integer('uid', uid, -1, UINT32_MAX) >>> 0
  stat.gid = integer('gid', gid, -1, UINT32_MAX) >>> 0
  const valid =
    (stat.uid === UINT32_MAX ? 0 : SetAttr.UID) | (stat.gid === UINT32_MAX ? 0 : SetAttr.GID)
  return [stat, valid]
}
