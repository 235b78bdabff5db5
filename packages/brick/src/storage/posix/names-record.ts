/**
 * Records a file's hard links in its xattrs: `trusted.gfid2path.<hash>` for each link, and
 * optionally a `trusted.pgfid.<parent>` count for each directory. Facts: posix-gfid-path.c.
 */

import { decodeName, type Gfid, gfidText, writeLatin1, writeName } from '@ashlar/core'
import xxhash from 'xxhash-wasm'
import type { Self } from './options.ts'
import type { Tree } from './tree.ts'
import { hasRoomFor } from './xattr-room.ts'
import { NAME_RECORD_PREFIX as PREFIX, type Place, type Subject } from './xattr-space.ts'

type ServedTree = Tree & { readonly self: Self }

/** Links past this many are not recorded. */
const RECORDED_LINKS_MAX = 500

const hasher = await xxhash()

/** Room for a gfid's text, a slash and a name. */
const written = Buffer.alloc(512)

export function recordKey(text: Buffer): string {
  return PREFIX + hasher.h64Raw(text, 0n).toString(16).padStart(16, '0')
}

/** Returns a buffer that the next call reuses. */
function recordText(parent: Gfid, name: string): Buffer {
  const slash = writeLatin1(gfidText(parent), written, 0)
  return written.subarray(0, writeName(name, written, writeLatin1('/', written, slash)))
}

/**
 * Records a link. If there is no room for the xattr (ext4 has one block of them), the link still
 * succeeds, unrecorded.
 */
export function recordName(
  brick: ServedTree,
  file: Subject,
  link: { parent: Gfid; name: string; links: number },
): void {
  const options = brick.self.options
  if (link.links > 2 && !hasRoomFor(brick.xattrs, file, PREFIX)) return
  if (options.gfid2path && link.links <= RECORDED_LINKS_MAX) {
    const text = recordText(link.parent, link.name)
    brick.xattrs.set(file, recordKey(text), text, 0)
  }
  if (options['update-link-count-parent']) addToCount(brick, file, link.parent, 1)
}

export function eraseName(
  brick: ServedTree,
  file: Subject,
  link: { parent: Gfid; name: string },
): void {
  const options = brick.self.options
  if (options.gfid2path) brick.xattrs.remove(file, recordKey(recordText(link.parent, link.name)))
  if (options['update-link-count-parent']) addToCount(brick, file, link.parent, -1)
}

function addToCount(brick: ServedTree, file: Subject, parent: Gfid, by: number): void {
  const key = `trusted.pgfid.${gfidText(parent)}`
  const stored = brick.xattrs.get(file, key)
  const count = (typeof stored === 'number' || stored.length < 4 ? 0 : stored.readUInt32BE(0)) + by
  if (count <= 0) {
    brick.xattrs.remove(file, key)
    return
  }
  const value = Buffer.alloc(4)
  value.writeUInt32BE(count)
  brick.xattrs.set(file, key, value, 0)
}

/** Recorded names of an object: parent gfid text and name of each. */
export function recordedNames(tree: Tree, path: string): string[] {
  return readNameRecords(tree, path).map(text => decodeName(text))
}

export function readNameRecords(tree: Tree, object: string | Place): Buffer[] {
  const names = tree.xattrs.list(object)
  if (typeof names === 'number') return []
  return names
    .filter(name => name.startsWith(PREFIX))
    .flatMap(name => {
      const value = tree.xattrs.get(object, name)
      return typeof value === 'number' ? [] : [Buffer.from(value)]
    })
}
