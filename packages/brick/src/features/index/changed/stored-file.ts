/** Reads a file's size and marks in one tick, so that no fop can change them in between. */

import { Dict, type Inode, S_IFMT, S_IFREG } from '@ashlar/core'
import {
  BAD_FILE_KEY,
  ChangeKind,
  decodeCounters,
  decodeState,
  EC_VERSION_KEY,
} from '@ashlar/formats'
import type { LocalStorage } from '../../../services.ts'

export const IDENTITY_BYTES = 20

/** As `WatchList.roleOf`. */
export type RoleOf = (key: string) => 'blame' | 'dirty' | 'mark' | undefined

export interface StoredFile {
  /** The inode number and the birth time. They differ in a file that was restored from a backup. */
  readonly identity: Buffer
  readonly size: number
  /** Its data is not dirty, is not being rebuilt, and blames no brick. */
  readonly isClean: boolean
  /** It blames a replica for its data. */
  readonly blames: boolean
  /** It has failed its signature. */
  readonly isDamaged: boolean
  /** The data version of a fragment; otherwise 0. */
  readonly version: number
}

/** Undefined if the inode is no regular file, or cannot be read. */
export function storedFile(
  brick: LocalStorage['brick'],
  inode: Inode,
  roleOf: RoleOf,
): StoredFile | undefined {
  const object = brick.object(inode)
  const { mode, size, ino, btime, btimeNsec } = brick.stat
  if (typeof object === 'number' || (mode & S_IFMT) !== S_IFREG) return undefined
  const keys = brick.xattrs.list(object.path)
  if (typeof keys === 'number') return undefined
  const counters = new Dict()
  for (const key of keys) {
    if (roleOf(key) === undefined && key !== EC_VERSION_KEY) continue
    const value = brick.xattrs.get(object.path, key)
    if (typeof value === 'number') return undefined
    counters.setBytes(key, value)
  }
  const identity = Buffer.alloc(IDENTITY_BYTES)
  identity.writeBigUInt64BE(BigInt(ino), 0)
  identity.writeDoubleBE(btime, 8)
  identity.writeUInt32BE(btimeNsec, 16)
  const { healing, version } = decodeState(counters)
  const isClean = !healing && dataMarksIn(counters, roleOf).every(count => count === 0)
  const [blames, isDamaged] = [hasDataBlame(counters, roleOf), keys.includes(BAD_FILE_KEY)]
  return { identity, size, isClean, blames, isDamaged, version: version[0] }
}

/** True if the stored counters blame a replica for its data, or the operands add such a blame. */
export function hasDataBlame(dict: Dict, roleOf: RoleOf): boolean {
  return [...dict.keys()].some(
    key => roleOf(key) === 'blame' && decodeCounters(dict.getBytes(key))[ChangeKind.DATA] > 0,
  )
}

/** The data counters of the dirty and pending xattrs, as stored or as operands. */
export function dataMarksIn(dict: Dict, roleOf: RoleOf): number[] {
  return [...dict.keys()].flatMap(key => {
    const role = roleOf(key)
    if (role === undefined) return []
    return role === 'mark'
      ? decodeState(dict).dirty[0]
      : decodeCounters(dict.getBytes(key))[ChangeKind.DATA]
  })
}
