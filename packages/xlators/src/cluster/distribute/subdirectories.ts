/**
 * Subdirectories of a directory of which a subvolume has just got its first range, as after `add-brick` or with an
 * empty brick in place of a lost one. A directory is listed from where its name hashes, so those that now
 * belong there would be in no listing until somebody looked them up by name.
 */

import { type Ctx, forEachConcurrently, entryLoc, inodeLoc } from '@ashlar/core'
import { listCopy } from './copy-listing.ts'
import type { DirectoryView } from './directory-view.ts'
import { healCopies, lookAgain } from './heal.ts'
import type { Layout } from './layout.ts'
import { type Distribution, internalCtx } from './volume.ts'

const AT_ONCE = 16

/**
 * Makes those subdirectories of a directory that belong to subvolumes with a range in `now` and none in `before`.
 * They get no ranges yet: their own lookup gives them these, and brings what is in them.
 */
export async function bringSubdirectories(
  volume: Distribution,
  ctx: Ctx,
  before: Layout,
  now: DirectoryView,
): Promise<void> {
  const hadRange = before.ranges.map(range => range.state === 0)
  const gained = now.layout.ranges.map((range, i) => range.state === 0 && hadRange[i] !== true)
  const child = volume.children[Math.max(0, hadRange.indexOf(true))]
  if (!gained.includes(true) || child === undefined) return
  const root = internalCtx(ctx)
  const directory = volume.self.inodes.obtain(now.gfid)
  volume.remember(directory, now.gfid, { layout: now.layout, mds: now.mds })
  for await (const entries of listCopy(volume, root, { child, loc: inodeLoc(directory) })) {
    if ('ok' in entries) return
    const moved = entries.filter(({ name, stat }) => {
      const home = now.layout.search(volume.names.hash(name))
      return stat.isDirectory && home !== undefined && gained[home] === true
    })
    await forEachConcurrently(moved, AT_ONCE, async ({ name, stat }) => {
      const entry = entryLoc(directory, name, volume.self.inodes.create())
      const view = await lookAgain(volume, root, entry, stat)
      if (view !== undefined) await healCopies(volume, root, entry, view)
    })
  }
}
