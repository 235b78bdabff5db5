/** The list of a brick's marked files, which must travel with them into snapshots, restores and clones. */

import { type Gfid, gfidText, parseGfid, type Random } from '@ashlar/core'
import * as sys from '@ashlar/sys'
import { LinkDirectory } from '../../features/index/link-directory.ts'
import { isMissing, must, pagesOf } from '../disk.ts'
import type { Tree } from '../posix/tree.ts'
import { BAD_FILE_KEY, BAD_FILE_VALUE } from './format.ts'

/** Below a brick. */
export const QUARANTINE_DIRECTORY = '.glusterfs/quarantine'
export const SUSPECTS_DIRECTORY = '.glusterfs/bitrot/suspects'
export const DAMAGE_LISTS = [QUARANTINE_DIRECTORY, SUSPECTS_DIRECTORY]
/** GlusterFS names the base file of its quarantine directory after this gfid. */
const QUARANTINE_GFID = parseGfid('00000000-0000-0000-0000-000000000008') as Gfid

export function gfidList(path: string, random: Random): LinkDirectory {
  return new LinkDirectory({ path, kind: 'stub', start: QUARANTINE_GFID, random, mode: 0o700 })
}

/** The gfids, as text, of the listed files that still have their marks. Changes nothing. */
export function markedNames(tree: Tree): string[] {
  return [...pagesOf(tree, `${tree.root}/${QUARANTINE_DIRECTORY}`)].flat().filter(name => {
    const gfid = parseGfid(name)
    if (gfid === undefined) return false
    return typeof tree.xattrs.get(tree.handles.path(gfid), BAD_FILE_KEY) !== 'number'
  })
}

/** The marked files and the suspects. */
export function damagedFiles(tree: Tree): Gfid[] {
  const names = DAMAGE_LISTS.flatMap(list => [...pagesOf(tree, `${tree.root}/${list}`)].flat())
  return [...new Set(names)].flatMap(name => parseGfid(name) ?? [])
}

/** For a snapshot. Throws. */
export function markDamaged(tree: Tree, gfid: Gfid, random: Random): void {
  listDamaged(tree, gfidText(gfid), random)
  must(tree.xattrs.set(tree.handles.path(gfid), BAD_FILE_KEY, BAD_FILE_VALUE, 0), 'mark a file')
}

/** For a snapshot: also removes the mark. Throws. */
export function unlistDamaged({ root, xattrs, handles }: Tree, gfid: Gfid): void {
  const path = handles.path(gfid)
  if (typeof xattrs.get(path, BAD_FILE_KEY) !== 'number')
    must(xattrs.remove(path, BAD_FILE_KEY), 'remove a mark')
  for (const list of DAMAGE_LISTS) {
    const result = sys.unlinkat(sys.AT_FDCWD, `${root}/${list}/${gfidText(gfid)}`)
    if (!isMissing(result)) must(result, 'remove a file from the quarantine')
  }
}

/** A brick serves a file that is not in its list, even if the file has the mark. */
export function copyMarkedList(source: Tree, target: Tree, random: Random): void {
  for (const name of markedNames(source)) listDamaged(target, name, random)
}

/** For a tree that no features/bitrot-stub serves yet. Throws. */
export function listDamaged(
  { root }: Tree,
  gfid: string,
  random: Random,
  directory: string = QUARANTINE_DIRECTORY,
): void {
  must(gfidList(`${root}/${directory}`, random).add(gfid), 'list a damaged file')
}
