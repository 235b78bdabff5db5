/** Converts the open flags of node:fs, strings or numbers, to their wire values. */

import { constants } from 'node:fs'
import { OpenFlag } from '@ashlar/core'
import { int32, invalidValue } from './arguments.ts'

const { RDONLY, WRONLY, RDWR, CREAT, EXCL, TRUNC, APPEND, SYNC } = OpenFlag

const TEXTS: Readonly<Record<string, number>> = {
  r: RDONLY,
  rs: RDONLY | SYNC,
  'r+': RDWR,
  'rs+': RDWR | SYNC,
  w: WRONLY | CREAT | TRUNC,
  wx: WRONLY | CREAT | TRUNC | EXCL,
  'w+': RDWR | CREAT | TRUNC,
  'wx+': RDWR | CREAT | TRUNC | EXCL,
  a: WRONLY | CREAT | APPEND,
  ax: WRONLY | CREAT | APPEND | EXCL,
  as: WRONLY | CREAT | APPEND | SYNC,
  'a+': RDWR | CREAT | APPEND,
  'ax+': RDWR | CREAT | APPEND | EXCL,
  'as+': RDWR | CREAT | APPEND | SYNC,
}
const SPELLINGS: Readonly<Record<string, string>> = {
  sr: 'rs',
  'sr+': 'rs+',
  xw: 'wx',
  'xw+': 'wx+',
  xa: 'ax',
  'xa+': 'ax+',
  sa: 'as',
  'sa+': 'as+',
}

/** Pairs of a local flag, whose value depends on the architecture, and its wire value. */
const MEANINGS: readonly (readonly [number, number])[] = [
  [constants.O_CREAT, CREAT],
  [constants.O_EXCL, EXCL],
  [constants.O_TRUNC, TRUNC],
  [constants.O_APPEND, APPEND],
  [constants.O_DIRECTORY, OpenFlag.DIRECTORY],
  [constants.O_NOFOLLOW, OpenFlag.NOFOLLOW],
  [constants.O_NOATIME, OpenFlag.NOATIME],
  [constants.O_DIRECT, OpenFlag.DIRECT],
  [constants.O_DSYNC, OpenFlag.DSYNC],
  [constants.O_SYNC, SYNC],
]

/** Node has no constant for it. With it, Linux ignores the access mode, O_CREAT and O_TRUNC. */
const O_PATH = 0o10_000_000

/** Throws TypeError for an unknown flag string. */
export function openFlags(flags: string | number | null | undefined, otherwise: string): number {
  if (typeof flags === 'number') {
    const path = (int32('flags', flags) & O_PATH) !== 0
    const effective = path ? flags & (constants.O_DIRECTORY | constants.O_NOFOLLOW) : flags
    let result = effective & OpenFlag.ACCMODE
    for (const [own, wire] of MEANINGS) if ((effective & own) === own) result |= wire
    return result
  }
  const text = flags ?? otherwise
  const canonical = Object.hasOwn(SPELLINGS, text) ? (SPELLINGS[text] as string) : text
  if (typeof text !== 'string' || !Object.hasOwn(TEXTS, canonical))
    throw invalidValue('flags', 'is invalid', text)
  return TEXTS[canonical] as number
}

export function isWritable(flags: number): boolean {
  return (flags & OpenFlag.ACCMODE) !== RDONLY
}
