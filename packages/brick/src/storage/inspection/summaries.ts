/** Summarizes a brick's objects a page at a time, without locks. A summary can race with a change. */

import { createHash } from 'node:crypto'
import {
  forEachConcurrently,
  type Gfid,
  gfidText,
  haltOnAssertion,
  isComparedXattr,
  ROOT_GFID,
  S_IFDIR,
  S_IFMT,
} from '@ashlar/core'
import { type Inspections, SMALL_FILE_BYTES, type Summary } from '@ashlar/formats'
import * as sys from '@ashlar/sys'
import {
  directoryFd,
  fdPath,
  gfidFrom,
  isDirectory,
  isDirectoryGfid,
  locate,
  type Located,
  pagesOf,
  placesOf,
  statOf,
} from '../disk.ts'
import { handlesAfter } from '../handle-crawl.ts'
import { type Brick, isRegular } from '../posix/brick.ts'
import { xattrNamesOf } from '../xattr-names.ts'
import { digestWindow } from './digest.ts'
import { hasDirectory, isLocalEntry, viewEntry } from './entries.ts'

const PARALLEL_OBJECTS = 8
/** Entries that are inspected before clients get the event loop again. */
const ENTRIES_PER_TURN = 64
/** Bounds the size of a reply. */
const PLACES_MAX = 8

export async function scanPage(
  brick: Brick,
  { after, fold }: Inspections['scan'][0],
  isDamaged: (gfid: Gfid) => boolean,
): Promise<Inspections['scan'][1]> {
  const page = await handlesAfter(brick, after === null ? undefined : gfidFrom(after))
  const summaries: (Summary | undefined)[] = []
  await forEachConcurrently(page, PARALLEL_OBJECTS, async (gfid, position) => {
    const summary = await summarize(brick, gfid, fold).catch((error: Error) =>
      unreadable(brick, gfid, error),
    )
    summaries[position] = summary && isDamaged(gfid) ? { ...summary, damaged: true } : summary
  })
  return { objects: summaries.filter(summary => summary !== undefined), last: lastOf(page) }
}

export async function recentPage(
  brick: Brick,
  { after, since }: Inspections['recent'][0],
): Promise<Inspections['recent'][1]> {
  await brick.throttle.turn(0)
  const page = await handlesAfter(brick, after === null ? undefined : gfidFrom(after))
  const recent = page.filter(gfid => {
    try {
      return (locate(brick, gfid)?.stat.ctime ?? 0) >= since
    } catch {
      // The caller examines the object, and gets its error.
      return true
    }
  })
  return { gfids: recent.map(gfidText), last: lastOf(page) }
}

/** True if no entry leads to the handle. */
export function isOrphan(brick: Brick, gfid: Gfid): boolean {
  if (!isDirectoryGfid(brick, gfid))
    return statOf(sys.AT_FDCWD, brick.handles.path(gfid))?.nlink === 1
  if (hasDirectory(brick, gfid)) return false
  // The directories of a deleted tree keep their handles until the landfill is emptied.
  return [...pagesOf(brick, `${brick.root}/.glusterfs/landfill`)].flat().length === 0
}

function unreadable(brick: Brick, gfid: Gfid, error: Error): Summary {
  haltOnAssertion(brick.self.env, error)
  const failure = error.message
  return { gfid: gfidText(gfid), type: 0, size: 0, attributes: '', places: [], failure }
}

function lastOf(page: readonly Gfid[]): string | null {
  const last = page.at(-1)
  return last === undefined ? null : gfidText(last)
}

async function summarize(brick: Brick, id: Gfid, fold: boolean): Promise<Summary | undefined> {
  const gfid = gfidText(id)
  const orphan = isOrphan(brick, id) || undefined
  const object = locate(brick, id)
  if (object === undefined)
    return orphan && { gfid, type: S_IFDIR, size: 0, attributes: '', orphan, places: [] }
  const { path, stat } = object
  const common = { gfid, type: stat.mode & S_IFMT, attributes: attributesOf(brick, object), orphan }
  if (isDirectory(stat.mode)) {
    const handle = id === ROOT_GFID ? 0 : brick.handles.readDirectoryHandle(id)
    if (typeof handle !== 'number' && isLocalEntry(handle.parent, handle.name)) return undefined
    return { ...common, size: 0, places: [], ...(await entriesOf(brick, id)) }
  }
  const { size } = stat
  const places = placesOf(brick, path).slice(0, PLACES_MAX)
  const linkto = brick.isLinkto(path, stat) || undefined
  const small = isRegular(stat.mode) && size <= SMALL_FILE_BYTES
  const window = small ? await digestWindow(brick, id, { offset: 0, fold, evict: false }) : null
  return { ...common, size, places, linkto, content: window?.digest }
}

function attributesOf(brick: Brick, { path, stat }: Located): string {
  const hash = createHash('sha256').update(`${stat.mode} ${stat.uid} ${stat.gid}`)
  for (const name of xattrNamesOf(brick, path).names.sort()) {
    const value = isComparedXattr(name) ? brick.xattrs.get(path, name) : 0
    if (typeof value !== 'number') hash.update(`\0${name}\0${value.length}\0`).update(value)
  }
  return hash.digest('base64')
}

/** The digest is a sum, because each brick lists the entries in another order. */
async function entriesOf(
  brick: Brick,
  directory: Gfid,
): Promise<Pick<Summary, 'content' | 'brokenEntry'>> {
  let sum = 0n
  let count = 0
  let brokenEntry: true | undefined
  for (const page of pagesOf(brick, fdPath(directoryFd(brick, directory) ?? -1))) {
    for (const name of page) {
      if (++count % ENTRIES_PER_TURN === 0) await brick.throttle.turn(0).then(sys.nextTurn)
      const view = viewEntry(brick, directory, name)
      if (view === null) continue
      if (view.handle !== 'ok') brokenEntry = true
      const entry = JSON.stringify([name, view.identity])
      sum += createHash('sha256').update(entry).digest().readBigUInt64BE()
    }
  }
  return { content: sum.toString(36), brokenEntry }
}
