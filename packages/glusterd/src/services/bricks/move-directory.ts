/**
 * The destination directory of a brick move. It must be empty at the start, because the source
 * deletes whatever it does not have itself, and because an abort deletes everything in it.
 */

import { chmodSync, chownSync, existsSync, lstatSync, readdirSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { ManagementError } from '@ashlar/contract'
import { decodeName, LOST_AND_FOUND } from '@ashlar/core'
import { lgetxattr, llistxattr, lremovexattr, lsetxattr } from '@ashlar/sys'
import { INCOMING_MARKER, removeTree } from '@ashlar/brick'
import * as z from 'zod'
import type { BrickDirectory } from '../../system/brick-directory.ts'

/** The attributes that the copy overwrites. The xattrs are in hexadecimal. */
export const rootAttributes = z.object({
  mode: z.number(),
  uid: z.number(),
  gid: z.number(),
  xattrs: z.array(z.tuple([z.string(), z.string()])),
})
type RootAttributes = z.infer<typeof rootAttributes>

/** Returns null if there is no directory. Throws BRICK_IN_USE if it has entries. */
export function inspectDestination({ host, path }: BrickDirectory): RootAttributes | null {
  const stats = lstatSync(path, { throwIfNoEntry: false })
  if (stats?.isDirectory() !== true) return null
  const isEmpty = (name: string): boolean =>
    name === LOST_AND_FOUND && readdirSync(join(path, name)).length === 0
  if (!readdirSync(path).every(isEmpty)) {
    throw new ManagementError(
      'BRICK_IN_USE',
      `${host}:${path} is not empty. A brick can only move to an empty or a new directory.`,
    )
  }
  const xattrs = xattrNames(path).map((name): [string, string] => [
    name,
    (lgetxattr(path, name) as Buffer).toString('hex'),
  ])
  return { mode: stats.mode, uid: stats.uid, gid: stats.gid, xattrs }
}

export function markIncoming(path: string): void {
  writeFileSync(join(path, INCOMING_MARKER), '{}')
}

/** True until the copy is sealed. No client has ever written to such a directory. */
export function isIncoming(path: string): boolean {
  return existsSync(join(path, INCOMING_MARKER))
}

/** Deletes a partial copy. The marker goes last, so that an interrupted deletion is resumed. */
export async function discardCopy(path: string, before: RootAttributes | null): Promise<void> {
  const remove = (name: string): Promise<void> =>
    removeTree(`${path}/${decodeName(Buffer.from(name, 'latin1'))}`)
  // latin1 keeps the bytes of names that are not UTF-8.
  for (const name of readdirSync(path, 'latin1')) {
    if (name !== '.glusterfs' && (name !== LOST_AND_FOUND || before === null)) await remove(name)
  }
  for (const name of readdirSync(join(path, '.glusterfs'))) {
    if (`.glusterfs/${name}` !== INCOMING_MARKER) await remove(`.glusterfs/${name}`)
  }
  await remove('.glusterfs')
  if (before === null) return
  for (const name of xattrNames(path)) lremovexattr(path, name)
  for (const [name, value] of before.xattrs) lsetxattr(path, name, Buffer.from(value, 'hex'))
  chownSync(path, before.uid, before.gid)
  chmodSync(path, before.mode)
}

function xattrNames(path: string): string[] {
  const names = llistxattr(path)
  return typeof names === 'number' ? [] : names
}
