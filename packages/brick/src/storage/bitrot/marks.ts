/** The list of a brick's marked files, which must travel with them into snapshots, restores and clones. */

import { type Gfid, parseGfid, type Random } from '@ashlar/core'
import { LinkDirectory } from '../../features/index/link-directory.ts'
import { gfidFrom, must, pagesOf } from '../disk.ts'
import type { Tree } from '../posix/tree.ts'
import { BAD_FILE_KEY } from './format.ts'

/** Below a brick. */
export const QUARANTINE_DIRECTORY = '.glusterfs/quarantine'
export const SUSPECTS_DIRECTORY = '.glusterfs/bitrot/suspects'
/** GlusterFS names the base file of its quarantine directory after this gfid. */
const QUARANTINE_GFID = parseGfid('00000000-0000-0000-0000-000000000008') as Gfid

export function gfidList(path: string, random: Random): LinkDirectory {
  return new LinkDirectory({ path, kind: 'stub', start: QUARANTINE_GFID, random, mode: 0o700 })
}

/** The gfids, as text, of the listed files that still have their marks. Changes nothing. */
function markedNames(tree: Tree): string[] {
  return [...pagesOf(tree, `${tree.root}/${QUARANTINE_DIRECTORY}`)].flat().filter(name => {
    const gfid = parseGfid(name)
    if (gfid === undefined) return false
    return typeof tree.xattrs.get(tree.handles.path(gfid), BAD_FILE_KEY) !== 'number'
  })
}

export function markedFiles(tree: Tree): Set<Gfid> {
  return new Set(markedNames(tree).map(gfidFrom))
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
