/**
 * The space that a brick's snapshots hold together. A block that several snapshots share is freed only
 * with the last of them, so the figures of single snapshots do not add up. This compares the disk
 * addresses of each gfid's data in all trees.
 */

import { type Clock, type Gfid, silentLog } from '@ashlar/core'
import * as sys from '@ashlar/sys'
import { statOf } from '../disk.ts'
import { handlesAfter } from '../handle-crawl.ts'
import { isRegular } from '../posix/brick.ts'
import { openTree } from '../posix/setup.ts'
import type { Tree } from '../posix/tree.ts'
import { completePath, readRecord, sparePath } from './layout.ts'
import type { SnapshotMethod } from './protocol.ts'
import { gfidShare, methodOf, overheadOf, SECTOR_BYTES } from './space.ts'

/** Bytes that are freed when the snapshots `first` to `last` are all deleted. Both index the given ids. */
export interface HeldSpan {
  first: number
  last: number
  bytes: number
}

export interface HeldSpace {
  readonly spans: HeldSpan[]
  /** False if the figures are extrapolated. */
  readonly exact: boolean
}

interface Holder {
  readonly tree: Tree
  readonly index: number
  readonly method: SnapshotMethod
  /** Its next gfids, ascending. Empty at the end. */
  page: Gfid[]
  objects: number
}

/** The trees that have a range of the disk. */
interface Owners {
  first: number
  last: number
  count: number
  shared: boolean
}

/** The index of the brick itself, which no deletion of snapshots includes. */
const LIVE = Infinity

/**
 * `ids`: oldest first. The spare tree counts as a part of the oldest snapshot. After `budgetMs` the rest is
 * extrapolated: gfids are random, so the first ones are a fair sample.
 */
export async function measureHeldSpace(
  clock: Clock,
  { brickPath, ids, budgetMs }: { brickPath: string; ids: readonly string[]; budgetMs: number },
): Promise<HeldSpace> {
  const deadline = clock.monotonic() + budgetMs
  const roots = ids.map((id, index) => ({ root: completePath(brickPath, id), index }))
  const spans = new Spans()
  const live = openTree(brickPath)
  const holders: Holder[] = []
  try {
    for (const { root, index } of [{ root: sparePath(brickPath), index: 0 }, ...roots]) {
      if (!sys.existsSync(root)) continue
      const method = readRecord(root, silentLog)?.method ?? methodOf(root)
      holders.push({ tree: openTree(root), index, method, page: [], objects: 0 })
    }
    for (const holder of holders) holder.page = await handlesAfter(holder.tree, undefined)
    let gfid = lowestOf(holders)
    while (gfid !== undefined) {
      const having = holders.filter(({ page }) => page[0] === gfid)
      addObject(spans, gfid, having, live)
      for (const holder of having) {
        holder.objects += 1
        holder.page.shift()
        if (holder.page.length === 0) holder.page = await handlesAfter(holder.tree, gfid)
      }
      gfid = lowestOf(holders)
      if (clock.monotonic() > deadline) break
    }
    const share = gfid === undefined ? 1 : gfidShare(gfid)
    for (const { index, method, objects } of holders)
      spans.add(index, index, overheadOf(method, objects / share) * share)
    return { spans: spans.scaled(1 / share), exact: gfid === undefined }
  } finally {
    for (const tree of [live, ...holders.map(each => each.tree)]) tree.close()
  }
}

function lowestOf(holders: readonly Holder[]): Gfid | undefined {
  let lowest: Gfid | undefined
  for (const [gfid] of holders.map(({ page }) => page))
    if (gfid !== undefined && (lowest === undefined || gfid < lowest)) lowest = gfid
  return lowest
}

function addObject(spans: Spans, gfid: Gfid, holders: readonly Holder[], live: Tree): void {
  const files: [index: number, sys.DiskExtent[]][] = []
  for (const { tree, index, method } of holders) {
    const path = tree.handles.path(gfid)
    const stat = statOf(sys.AT_FDCWD, path)
    if (stat === undefined || stat.blocks === 0) continue
    const extents = method !== 'copy' && isRegular(stat.mode) ? extentsOf(path) : undefined
    if (extents === undefined) spans.add(index, index, stat.blocks * SECTOR_BYTES)
    else files.push([index, extents])
  }
  if (files.length === 0) return
  files.push([LIVE, extentsOf(live.handles.path(gfid)) ?? []])
  for (const [bytes, { first, last, count, shared }] of ownedRanges(files)) {
    // A range that is shared, but with none of these trees, belongs to a clone or a copy too.
    if (last !== LIVE && (count > 1 || !shared)) spans.add(first, last, bytes)
  }
}

/** Undefined if the file has been deleted, or its file system has no map. */
function extentsOf(path: string): sys.DiskExtent[] | undefined {
  const fd = sys.openat(sys.AT_FDCWD, path, sys.O.RDONLY | sys.O.NOFOLLOW | sys.O.CLOEXEC)
  if (fd < 0) return undefined
  const extents = sys.diskExtents(fd)
  sys.close(fd)
  return typeof extents === 'number' ? undefined : extents
}

/** Cuts the files' extents at each other's ends, and returns the length and the owners of each piece. */
function ownedRanges(files: readonly [number, sys.DiskExtent[]][]): [bytes: number, Owners][] {
  const ends = files.flatMap(([, extents]) => extents.flatMap(({ start, end }) => [start, end]))
  const cuts = [...new Set(ends)].sort((a, b) => a - b)
  const positions = new Map(cuts.map((cut, position) => [cut, position]))
  const pieces = new Map<number, Owners>()
  for (const [index, extents] of files) {
    for (const { start, end, shared } of extents) {
      for (let at = positions.get(start) as number; cuts[at] !== end; at++) {
        const owners = pieces.getOrInsert(at, { first: index, last: index, count: 0, shared })
        owners.last = Math.max(owners.last, index)
        owners.count += 1
      }
    }
  }
  return [...pieces].map(([at, owners]) => [(cuts[at + 1] ?? 0) - (cuts[at] ?? 0), owners])
}

class Spans {
  readonly #spans = new Map<string, HeldSpan>()

  add(first: number, last: number, bytes: number): void {
    this.#spans.getOrInsert(`${first} ${last}`, { first, last, bytes: 0 }).bytes += bytes
  }

  scaled(factor: number): HeldSpan[] {
    return [...this.#spans.values()].map(span => ({
      ...span,
      bytes: Math.round(span.bytes * factor),
    }))
  }
}
