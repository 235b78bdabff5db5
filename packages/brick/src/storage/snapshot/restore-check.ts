/** Finds out whether a restore of a stopped brick can finish. It changes nothing. */

import { Errno, type Gfid, gfidText, silentLog } from '@ashlar/core'
import * as sys from '@ashlar/sys'
import { markedNames } from '../bitrot/marks.ts'
import { gfidFrom, locate, type Located, must, pathOf, statOf } from '../disk.ts'
import { ALIGN_BYTES, FileReader } from '../file-reader.ts'
import { handlesAfter } from '../handle-crawl.ts'
import { readAttributes } from '../mirror/attributes.ts'
import { isRegular } from '../posix/brick.ts'
import { openTree } from '../posix/setup.ts'
import type { Tree } from '../posix/tree.ts'
import { requireSnapshot } from './layout.ts'
import type { MirrorProgress } from './protocol.ts'
import { reservedBytes } from './reservations.ts'
import { heldBytes, methodOf, overheadOf } from './space.ts'

const MARKED_FILES_MAX = 1000

export interface SnapshotDamage {
  /** The first files that have failed their signatures or are unreadable, and the number of all. */
  readonly marked: { gfid: string; path: string }[]
  readonly markedCount: number
}

export interface RestoreNeeds {
  readonly damage: SnapshotDamage
  /** The first file that the restore must read, and the disk cannot. */
  readonly unreadable: string | null
  /** Beyond the space and the inodes that the restore frees before it copies. */
  readonly bytes: number
  readonly inodes: number
  readonly freeBytes: number
  /** Null if the file system has no limit. */
  readonly freeInodes: number | null
}

/** Throws if the disk cannot read the attributes of an object. */
export async function checkRestore(
  brickPath: string,
  id: string,
  onProgress: (progress: MirrorProgress) => void,
): Promise<RestoreNeeds> {
  using snapshot = openTree(requireSnapshot(brickPath, id))
  using live = openTree(brickPath)
  // A restore on btrfs creates reflinks too.
  const method = methodOf(brickPath) === 'copy' ? 'copy' : 'reflink'
  let [bytes, created, dropped, files] = [0, 0, 0, 0]
  const unreadable: string[] = []
  const nameOf = (gfid: Gfid): string => pathOf(snapshot, gfid) ?? `<gfid:${gfidText(gfid)}>`
  const step = (): void => onProgress({ files, bytes: 0 })
  const lacks = (tree: Tree, gfid: Gfid): boolean =>
    statOf(sys.AT_FDCWD, tree.handles.path(gfid)) === undefined
  for await (const [gfid, object] of objectsOf(snapshot, step)) {
    const isNew = lacks(live, gfid)
    files += 1
    created += Number(isNew)
    readAttributes(snapshot, object)
    if (isRegular(object.stat.mode) ? method === 'copy' : isNew)
      bytes += heldBytes('copy', object.path, object.stat)
    if (method === 'copy' && !(await isReadable(snapshot, gfid, step)))
      unreadable.push(gfidText(gfid))
  }
  for await (const [gfid, { path, stat }] of objectsOf(live, step)) {
    if (!isRegular(stat.mode)) continue
    bytes -= heldBytes(method, path, stat)
    // The file keeps its inode, and a block of xattrs, until the crawl reaches its entry.
    if (method === 'copy' && lacks(snapshot, gfid)) dropped += 1
  }
  // The restore itself reports a damaged record.
  bytes += await reservedBytes(snapshot, silentLog, step)
  const space = must(sys.statvfs(brickPath), `read the free space of ${brickPath}`)
  const names = [...new Set([...markedNames(snapshot), ...unreadable])]
  const marked = names
    .slice(0, MARKED_FILES_MAX)
    .map(gfid => ({ gfid, path: nameOf(gfidFrom(gfid)) }))
  return {
    damage: { marked, markedCount: names.length },
    unreadable: unreadable[0] === undefined ? null : nameOf(gfidFrom(unreadable[0])),
    bytes: Math.max(0, Math.ceil(bytes + overheadOf(method, created) + dropped * space.frsize)),
    inodes: created,
    freeBytes: space.bavail * space.frsize,
    freeInodes: space.files === 0 ? null : space.favail,
  }
}

async function* objectsOf(tree: Tree, step: () => void): AsyncGenerator<[Gfid, Located]> {
  for (let page: Gfid[] = []; (page = await handlesAfter(tree, page.at(-1))).length > 0;) {
    step()
    for (const gfid of page) {
      const object = locate(tree, gfid)
      if (object !== undefined) yield [gfid, object]
    }
  }
}

/** False if the disk fails to read the file's data. */
export async function isReadable(tree: Tree, gfid: Gfid, step: () => void): Promise<boolean> {
  using reader = FileReader.open(tree, gfid, false)
  if (reader === undefined) return true
  for (let end = 0; ;) {
    const start = sys.lseek(reader.fd, end, sys.SEEK_DATA)
    if (start === -Errno.ENXIO) return true
    end = must(sys.lseek(reader.fd, must(start, 'seek'), sys.SEEK_HOLE), 'seek')
    if (!(await reader.read(start - (start % ALIGN_BYTES), end, () => (step(), true)))) return false
  }
}
