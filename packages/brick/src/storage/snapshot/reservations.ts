/**
 * The space that `fallocate` has reserved in a snapshot's files. A mirror only records the ranges,
 * since each snapshot would otherwise take that space again. A restore or a clone allocates them.
 */

import {
  type Env,
  Errno,
  type Gfid,
  gfidText,
  KEEP_SIZE,
  type Log,
  parseGfid,
  type Range,
} from '@ashlar/core'
import * as sys from '@ashlar/sys'
import * as z from 'zod/mini'
import { closing } from '../../closing.ts'
import { locate, type Located, must, openFile, pagesOf, statOf } from '../disk.ts'
import { handlesAfter } from '../handle-crawl.ts'
import { readAttributes, writeAttributes } from '../mirror/attributes.ts'
import { isRegular } from '../posix/brick.ts'
import type { Tree } from '../posix/tree.ts'
import { StateFile } from '../state-file.ts'
import { NoSpaceError, requireSpace, SECTOR_BYTES } from './space.ts'

const HOME = '.glusterfs/reserved'
/** A file that occupies no more than this is not opened. */
const SMALL_FILE_BYTES = 16 * 1024
/** Of one file, so that they fit in a reply. Only a hole separates two ranges; data does not. */
const RANGES_MAX = 4096

const offset = z.int().check(z.minimum(0))
const schema = z.object({ ranges: z.array(z.tuple([offset, offset])) })

function recordOf(gfid: Gfid): StateFile<{ readonly ranges: readonly Range[] }> {
  return new StateFile<{ readonly ranges: readonly Range[] }>(`${HOME}/${gfidText(gfid)}`, schema)
}

/** The caller syncs the tree. */
export function writeReservations({ root }: Tree, gfid: Gfid, ranges: readonly Range[]): void {
  const record = recordOf(gfid)
  if (ranges.length > 0) {
    sys.mkdirSync(`${root}/${HOME}`, { mode: 0o700, recursive: true })
    record.write(root, { ranges }, false)
  } else if (statOf(sys.AT_FDCWD, record.path(root)) !== undefined) sys.rmSync(record.path(root))
}

/**
 * Call before a mirror begins. It skips the unchanged files of a recycled tree, so their records stay.
 * A tree of release 0.4.0 lacks the directory, and has all its files read once.
 */
export async function adoptReservations(
  brick: Tree,
  snapshot: Tree,
  pace: () => Promise<void>,
): Promise<void> {
  const home = `${snapshot.root}/${HOME}`
  if (statOf(sys.AT_FDCWD, home) === undefined) {
    sys.mkdirSync(home, 0o700)
    for await (const gfid of gfidsOf(snapshot)) {
      await pace()
      await updateReservations(brick, snapshot, gfid)
    }
  }
  for (const name of [...pagesOf(snapshot, home)].flat()) {
    await pace()
    const gfid = parseGfid(name)
    if (gfid === undefined || statOf(sys.AT_FDCWD, brick.handles.path(gfid)) === undefined)
      sys.rmSync(`${home}/${name}`)
  }
}

/** A file that has been deleted since keeps its record. */
export async function updateReservations(brick: Tree, snapshot: Tree, gfid: Gfid): Promise<void> {
  const ranges = await allocatedRanges(brick, gfid)
  if (ranges !== undefined) writeReservations(snapshot, gfid, ranges)
}

/** The ranges can include data. A btrfs snapshot has no records, because its files keep their extents. */
export async function reservationsOf(
  snapshot: Tree,
  gfid: Gfid,
  log: Log,
): Promise<readonly Range[]> {
  const record = recordOf(gfid)
  const stored =
    statOf(sys.AT_FDCWD, record.path(snapshot.root)) && record.readIfUsable(snapshot.root, log)
  return stored?.ranges ?? (await allocatedRanges(snapshot, gfid)) ?? []
}

/** The space that `reserveAgain` needs. */
export async function reservedBytes(snapshot: Tree, log: Log, step: () => void): Promise<number> {
  let bytes = 0
  for await (const gfid of gfidsOf(snapshot)) {
    step()
    const ranges = await reservationsOf(snapshot, gfid, log)
    if (ranges.length === 0) continue
    const fd = openFile(snapshot, snapshot.handles.path(gfid), sys.O.RDONLY)
    using _fd = closing(fd)
    for (const [start, end] of holesIn(fd, ranges)) bytes += end - start
  }
  return bytes
}

/**
 * Call when the target has all data. A lack of space is only logged: the volume could not start after
 * a failed restore. Nothing is reserved unless everything fits, or the file system would be left full.
 */
export async function reserveAgain(
  { log }: Env,
  snapshot: Tree,
  target: Tree,
  step: () => void,
): Promise<void> {
  const bytes = await reservedBytes(snapshot, log, step)
  if (bytes === 0) return
  try {
    requireSpace(target.root, bytes)
    for await (const gfid of gfidsOf(target)) {
      step()
      const ranges = await reservationsOf(snapshot, gfid, log)
      if (ranges.length > 0) await allocate(target, locate(target, gfid) as Located, ranges)
    }
  } catch (error) {
    if (!(error instanceof NoSpaceError)) throw error
    log.warning('preallocated files stay sparse', { reason: error.message })
  }
}

async function allocate(tree: Tree, file: Located, ranges: readonly Range[]): Promise<void> {
  // fallocate changes the times, and clears file capabilities.
  const attributes = readAttributes(tree, file)
  const fd = openFile(tree, file.path, sys.O.RDWR)
  try {
    for (const [start, end] of holesIn(fd, ranges)) {
      const result = await sys.fallocateAsync(fd, KEEP_SIZE, start, end - start)
      if (result === -Errno.ENOSPC) throw new NoSpaceError(`not enough space on ${tree.root}`)
      if (result !== -Errno.EOPNOTSUPP) must(result, `preallocate ${file.path}`)
    }
  } finally {
    sys.close(fd)
    writeAttributes(tree, file, attributes)
  }
}

/** The unwritten extents, joined across data. Undefined if the tree lacks the file. */
async function allocatedRanges(tree: Tree, gfid: Gfid): Promise<Range[] | undefined> {
  const path = tree.handles.path(gfid)
  const stat = statOf(sys.AT_FDCWD, path)
  if (stat === undefined) return undefined
  if (!isRegular(stat.mode) || stat.blocks * SECTOR_BYTES <= SMALL_FILE_BYTES) return []
  const fd = openFile(tree, path, sys.O.RDONLY)
  const ranges: [number, number][] = []
  using _fd = closing(fd)
  for (let from = 0, hole = 0; ; await sys.nextTurn()) {
    const map = sys.unwrittenRanges(fd, from)
    if (map === -Errno.EOPNOTSUPP || map === -Errno.ENOTTY) return []
    const page = must(map, `read the extents of ${path}`)
    for (const [start, length] of page.ranges) {
      const last = ranges.at(-1)
      if (last !== undefined && hole < last[1]) hole = seek(fd, last[1], sys.SEEK_HOLE) ?? last[1]
      if (last !== undefined && hole >= start) last[1] = start + length
      else if (ranges.length === RANGES_MAX) return ranges
      else ranges.push([start, start + length])
    }
    if (page.next <= from) return ranges
    from = page.next
  }
}

/** The parts of the ranges that have no data, also beyond the end of the file. */
function* holesIn(fd: number, ranges: readonly Range[]): Generator<Range> {
  for (const [start, end] of ranges) {
    for (let at = start; at < end;) {
      const hole = seek(fd, at, sys.SEEK_HOLE) ?? at
      at = Math.min(end, seek(fd, hole, sys.SEEK_DATA) ?? end)
      if (hole < at) yield [hole, at]
    }
  }
}

function seek(fd: number, from: number, whence: number): number | undefined {
  const found = sys.lseek(fd, from, whence)
  return found === -Errno.ENXIO ? undefined : must<number>(found, 'seek')
}

async function* gfidsOf(tree: Tree): AsyncGenerator<Gfid> {
  for (let page: Gfid[] = []; (page = await handlesAfter(tree, page.at(-1))).length > 0;)
    yield* page
}
