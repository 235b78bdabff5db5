/** The method that a brick's file system allows, and the space that snapshots need and hold. */

import { type Gfid, silentLog, type Statfs } from '@ashlar/core'
import * as sys from '@ashlar/sys'
import { must, statOf } from '../disk.ts'
import { handlesAfter } from '../handle-crawl.ts'
import { isRegular } from '../posix/brick.ts'
import { openTree } from '../posix/setup.ts'
import type { Tree } from '../posix/tree.ts'
import { completePath, readRecord, sparePath } from './layout.ts'
import type { SnapshotEstimate, SnapshotMethod, SnapshotUsage } from './protocol.ts'

export const SECTOR_BYTES = 512
const MiB = 1024 * 1024
/** Gfids are random, so the first handles in sorted order are a fair sample. */
const ESTIMATE_SAMPLE = 16_384
const USAGE_SAMPLE = 4096
/** An inode, its entry and its handle, with a share of the handles' directories. */
const OBJECT_BYTES = 1024
/** Without reflinks the file system is probably ext4, where each of these takes a block. */
const HANDLE_DIRECTORIES = 65_536
const DIRECTORY_BYTES = 4096
/** A copy stops this far above the reserve, because several steps run concurrently. */
const MARGIN_BYTES = 16 * MiB
const FREE_INODES_SHARE = 0.01
/** The default of storage.reserve. */
const RESERVE_SHARE = 0.01

export function methodOf(brickPath: string): SnapshotMethod {
  if (sys.isSubvolume(brickPath)) return 'btrfs'
  const home = `${brickPath}/.glusterfs`
  return sys.hasReflinks(sys.existsSync(home) ? home : brickPath) ? 'reflink' : 'copy'
}

function statfsOf(path: string): Statfs {
  return must(sys.statvfs(path), `read the free space of ${path}`)
}

export class NoSpaceError extends Error {}

/** Throws if using `bytes` more would take the file system below its reserve. */
export function requireSpace(
  path: string,
  bytes: number,
  reserveOf = ({ blocks, frsize }: Statfs): number => blocks * frsize * RESERVE_SHARE,
): void {
  const statfs = statfsOf(path)
  const room = statfs.bavail * statfs.frsize - reserveOf(statfs) - MARGIN_BYTES
  if (bytes > room) {
    const [needed, free] = [
      Math.ceil(Math.max(1, bytes) / MiB),
      Math.floor(Math.max(0, room) / MiB),
    ]
    throw new NoSpaceError(
      `not enough space on ${path}: the copy needs ${needed} MiB more, and ${free} MiB are free above storage.reserve`,
    )
  }
  if (statfs.favail < statfs.files * FREE_INODES_SHARE)
    throw new NoSpaceError(`not enough space on ${path}: less than 1% of the inodes are free`)
}

export async function estimateSnapshot(brickPath: string): Promise<SnapshotEstimate> {
  const method = methodOf(brickPath)
  const { files, bytes } = await sample(brickPath, ESTIMATE_SAMPLE, (_, { blocks }) =>
    method === 'copy' ? blocks * SECTOR_BYTES : 0,
  )
  const { bavail, bfree, blocks, frsize } = statfsOf(brickPath)
  const needed = Math.min(bytes + overheadOf(method, files), (blocks - bfree) * frsize)
  return { method, files, bytes: needed, freeBytes: bavail * frsize }
}

/** Undefined if the brick lacks the snapshot. Null for `id` measures the spare tree. */
export async function measureSnapshot(
  brickPath: string,
  id: string | null,
): Promise<SnapshotUsage | undefined> {
  const root = id === null ? sparePath(brickPath) : completePath(brickPath, id)
  if (!sys.existsSync(root)) return undefined
  // The brick process reports a damaged record.
  const method = readRecord(root, silentLog)?.method ?? methodOf(root)
  const { files, bytes, exact } = await sample(root, USAGE_SAMPLE, (path, stat) =>
    heldBytes(method, path, stat),
  )
  return { method, bytes: bytes + overheadOf(method, files), exact }
}

/** The blocks that deleting the file would free. */
export function heldBytes(
  method: SnapshotMethod,
  path: string,
  { mode, blocks }: sys.Stat,
): number {
  if (method === 'copy' || !isRegular(mode) || blocks === 0) return blocks * SECTOR_BYTES
  const fd = sys.openat(sys.AT_FDCWD, path, sys.O.RDONLY | sys.O.NOFOLLOW | sys.O.CLOEXEC)
  if (fd < 0) return 0
  const share = sys.unsharedShare(fd)
  sys.close(fd)
  return Math.max(0, share) * blocks * SECTOR_BYTES
}

export function overheadOf(method: SnapshotMethod, files: number): number {
  if (method === 'btrfs') return 0
  const directories = method === 'copy' ? Math.min(files, HANDLE_DIRECTORIES) : 0
  return files * OBJECT_BYTES + directories * DIRECTORY_BYTES
}

/** The share of all possible gfids that sort before this one. It is never 0. */
export function gfidShare(gfid: Gfid): number {
  return (Buffer.from(gfid, 'latin1').readUInt32BE() + 1) / 2 ** 32
}

/** Counts a brick's objects and sums `bytesOf`. Beyond `countMax` objects, it extrapolates. */
async function sample(
  root: string,
  countMax: number,
  bytesOf: (path: string, stat: sys.Stat) => number,
): Promise<{ files: number; bytes: number; exact: boolean }> {
  using tree: Tree = openTree(root)
  let [files, bytes, share] = [0, 0, 1]
  for (let page: Gfid[] = []; (page = await handlesAfter(tree, page.at(-1))).length > 0;) {
    if (files >= countMax) {
      share = gfidShare(page[0] as Gfid)
      break
    }
    for (const gfid of page) {
      const path = tree.handles.path(gfid)
      const stat = statOf(sys.AT_FDCWD, path)
      if (stat !== undefined) bytes += bytesOf(path, stat)
    }
    files += page.length
    await sys.nextTurn()
  }
  return {
    files: Math.round(files / share),
    bytes: Math.round(bytes / share),
    exact: share === 1,
  }
}
