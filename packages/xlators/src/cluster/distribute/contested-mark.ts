/**
 * The mark of a contested entry. A rename over a file of another subvolume gives one name to two
 * files for a moment. Before that it marks each of them that is not on the hashed subvolume. If the
 * rename is interrupted, any client can then tell which entry is left over (contested-entries.ts).
 */

import {
  type Ctx,
  decodeName,
  Dict,
  encodeName,
  Errno,
  type Failure,
  type Gfid,
  gfidText,
  type Iatt,
  type Inode,
  inodeLoc,
  internalFop,
  isGone,
  NULL_GFID,
  parseGfid,
  S_IFREG,
  type Subvolume,
} from '@ashlar/core'
import { syncEntries, syncFile } from '../../barriers.ts'
import { type Distribution, internalCtx, NO_TIMES } from './volume.ts'

export const CONTESTED_KEY = 'trusted.glusterfs.dht.contested'

export interface Name {
  readonly pargfid: Gfid
  readonly name: string
}

export function isSameName(one: Name | undefined, other: Name): boolean {
  return one?.pargfid === other.pargfid && one.name === other.name
}

export interface ContestedEntry extends Name {
  readonly on: Subvolume
  readonly inode: Inode
  /** The name of the subvolume to which the entry hashed at the time of the rename. */
  readonly hashed: string
  /** The file's `modifiedAt` when it was marked. Undefined if no mark is stored. */
  readonly modified: string | undefined
}

export function modifiedAt({ mtime, mtimeNsec }: Iatt): string {
  return `${mtime}.${mtimeNsec}`
}

/** Reads the mark from the reply to a lookup or listing. A malformed one counts as none. */
export function contestedEntry(
  { self: { inodes } }: Distribution,
  on: Subvolume,
  stat: Iatt,
  xattrs: Dict | undefined,
): ContestedEntry | undefined {
  const value = xattrs?.getBytes(CONTESTED_KEY)
  if (value === undefined || stat.isEmpty || stat.isDirectory) return undefined
  const [parent = '', name = '', hashed = '', modified] = decodeName(value).split('/')
  const pargfid = parseGfid(parent) ?? NULL_GFID
  if (pargfid === NULL_GFID || name === '' || modified === undefined) return undefined
  return { on, inode: inodes.link(inodes.create(), stat), pargfid, name, hashed, modified }
}

function markerCtx(ctx: Ctx): Ctx {
  return { ...internalCtx(ctx), time: NO_TIMES }
}

export async function storeMark(ctx: Ctx, entry: ContestedEntry): Promise<Failure | undefined> {
  const text = [gfidText(entry.pargfid), entry.name, entry.hashed, entry.modified].join('/')
  const dict = new Dict().setBytes(CONTESTED_KEY, encodeName(text))
  const args = { loc: inodeLoc(entry.inode), dict, flags: 0, xdata: internalFop() }
  const reply = await entry.on.setxattr(markerCtx(ctx), args)
  return reply.ok ? undefined : reply
}

export async function removeMark(ctx: Ctx, entry: ContestedEntry): Promise<Failure | undefined> {
  if (entry.modified === undefined) return undefined
  const args = { loc: inodeLoc(entry.inode), name: CONTESTED_KEY, xdata: internalFop() }
  const reply = await entry.on.removexattr(markerCtx(ctx), args)
  return reply.ok || reply.errno === Errno.ENODATA || isGone(reply) ? undefined : reply
}

/** Makes the mark, or its removal, durable. A special file has no fsync, so its directory stands in. */
export async function syncMark(
  { self }: Distribution,
  ctx: Ctx,
  { on, inode, pargfid }: ContestedEntry,
): Promise<Failure | undefined> {
  const root = internalCtx(ctx)
  if (inode.type !== S_IFREG) return syncEntries(self, root, on, self.inodes.obtain(pargfid))
  const failed = await syncFile(self, root, on, inode)
  return failed === undefined || isGone(failed) ? undefined : failed
}
