/**
 * Records on a tree that its own copy of an object is not current. Clients then read that object
 * from the other bricks of the set, and fail with EIO without them.
 */

import { Errno, type Gfid, gfidText, parseGfid, type Random } from '@ashlar/core'
import {
  AFR_PREFIX,
  type Counters,
  decodeCounters,
  encodeCounters,
  encodeDelta,
  ZERO_PAIR,
} from '@ashlar/formats'
import * as sys from '@ashlar/sys'
import { LinkDirectory } from '../../features/index/link-directory.ts'
import { BAD_FILE_KEY, SIGNATURE_KEY, VERSION_KEY } from '../bitrot/format.ts'
import { isDirectory, locate, type Located, must, openFile, pagesOf } from '../disk.ts'
import { writeAttributes } from '../mirror/attributes.ts'
import type { Attributes } from '../mirror/commands.ts'
import { isRegular } from '../posix/brick.ts'
import type { Tree } from '../posix/tree.ts'
import { xattrNamesOf } from '../xattr-names.ts'

/**
 * The value of a self-blame that is valid only in a snapshot. It keeps a brick from serving, alone,
 * one side of a split-brain or an object below an outdated entry. In a live volume, self-heal would
 * take such a replica for incomplete and overwrite it, so restores and clones remove this blame.
 */
export const WITHHELD = 2 ** 30
const PENDING_INDEX = '.glusterfs/indices/xattrop'

/** The brick that a tree belongs to. */
export interface SetMember {
  /** The brick's id, by which changelogs name it. */
  readonly brick: string
  readonly isDispersed: boolean
}

/** The heal index of a tree that no features/index changes. */
export function pendingIndexOf({ root, isRoot }: Tree, random: Random): LinkDirectory {
  const mode = isRoot ? 0o600 : 0o700
  sys.mkdirat(sys.AT_FDCWD, `${root}/.glusterfs/indices`, mode)
  const path = `${root}/${PENDING_INDEX}`
  return new LinkDirectory({ path, kind: 'xattrop', start: random.uuid(), random, mode })
}

/** The gfids in the tree's heal index, as text, a page at a time. */
export function* pendingNamesOf(tree: Tree): Generator<string[]> {
  for (const page of pagesOf(tree, `${tree.root}/${PENDING_INDEX}`))
    yield page.filter(name => parseGfid(name) !== undefined)
}

/** Counters that are raised already keep their values. Returns false if the tree lacks the object. */
export function blameSelf(
  tree: Tree,
  index: LinkDirectory,
  { brick, gfid, counters }: { brick: string; gfid: Gfid; counters: Counters },
): boolean {
  const object = locate(tree, gfid)
  if (object === undefined) return false
  must(index.add(gfidText(gfid)), 'add to a heal index')
  const key = AFR_PREFIX + brick
  const [data, metadata, entry] = countersAt(tree, object, key)
  const raised = encodeCounters([
    data || counters[0],
    metadata || counters[1],
    entry || counters[2],
  ])
  must(tree.xattrs.set(object.path, key, raised, 0), `set ${key}`)
  return true
}

/**
 * For an object that cannot be copied: empties it, and has it blame itself or gives it disperse's
 * healing bit. A directory keeps its entries. Self-heal fills such an object in a live volume.
 */
export function leavePlaceholder(
  tree: Tree,
  index: LinkDirectory,
  { brick, isDispersed }: SetMember,
  gfid: Gfid,
  attributes: Attributes,
): void {
  const object = locate(tree, gfid) as Located
  if (isRegular(object.stat.mode)) {
    const fd = openFile(tree, object.path, sys.O.RDWR)
    const emptied = sys.ftruncate(fd, 0)
    sys.close(fd)
    must(emptied, 'empty a file')
  }
  const xattrs = new Map(attributes.xattrs.filter(([name]) => !name.startsWith(AFR_PREFIX)))
  for (const name of [BAD_FILE_KEY, SIGNATURE_KEY, VERSION_KEY]) xattrs.delete(name)
  if (isDispersed) {
    const size = isRegular(object.stat.mode) ? { size: 0 } : {}
    // Self-heal drops an index entry whose dirty counters are zero.
    const state = encodeDelta({ version: ZERO_PAIR, healing: 1, dirty: [1, 1], ...size })
    for (const name of state.keys())
      xattrs.set(name, (state.getBytes(name) as Buffer).toString('base64'))
  } else xattrs.set(AFR_PREFIX + brick, encodeCounters(wholly(object, 1)).toString('base64'))
  must(index.add(gfidText(gfid)), 'add to a heal index')
  writeAttributes(tree, object, { ...attributes, xattrs: [...xattrs] })
}

/** The counters that cover the content and the metadata of an object of this type. */
export function wholly({ stat }: Located, value: number): Counters {
  return isDirectory(stat.mode) ? [0, value, value] : [value, value, 0]
}

/** For a snapshot's copy that becomes a live brick. */
export function clearWithheld(tree: Tree, step: () => void): void {
  const cleared = (counter: number): number => (counter === WITHHELD ? 0 : counter)
  for (const page of pendingNamesOf(tree)) {
    step()
    for (const name of page) {
      const object = locate(tree, parseGfid(name) as Gfid)
      if (object === undefined) continue
      for (const key of xattrNamesOf(tree, object.path).names) {
        if (!key.startsWith(AFR_PREFIX)) continue
        const stored = countersAt(tree, object, key)
        if (!stored.includes(WITHHELD)) continue
        const value = encodeCounters([cleared(stored[0]), cleared(stored[1]), cleared(stored[2])])
        must(tree.xattrs.set(object.path, key, value, 0), `set ${key}`)
      }
    }
  }
}

function countersAt({ xattrs }: Tree, { path }: Located, key: string): Counters {
  const stored = xattrs.get(path, key)
  return decodeCounters(stored === -Errno.ENODATA ? undefined : must<Buffer>(stored, `read ${key}`))
}
