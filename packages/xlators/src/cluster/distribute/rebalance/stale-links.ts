/**
 * Removes stale links from the destination of a migration. An aborted migration leaves a linkto file
 * there, and a client with an older layout does not remove it when it renames the file. A rename
 * that a power failure has undone leaves one too. The next copy has the same gfid, so the old name
 * would come back as a hard link, and a special file could not be created.
 */

import { entryLoc, type Inode, type Loc } from '@ashlar/core'
import { hasName, removeName } from './names.ts'
import { recordedPaths } from './recorded-links.ts'
import { type Move, unlessGone } from './steps.ts'

export async function dropStaleLinks(move: Move): Promise<void> {
  const { volume, ctx, destination, inode } = move
  for (const components of await recordedPaths(ctx, destination, inode)) {
    await withEntry(move, volume.self.inodes.root, components, async name => {
      if (await hasName(move, move.source, name)) return
      if (await hasName(move, destination, name)) await removeName(move, destination, name)
    })
  }
}

/** Resolves the directories of a path on the destination, and calls `use` if they exist. */
async function withEntry(
  move: Move,
  directory: Inode,
  [name, ...rest]: readonly string[],
  use: (entry: Loc) => Promise<void>,
): Promise<void> {
  if (name === undefined) return
  if (rest.length === 0) return use(entryLoc(directory, name, move.inode))
  const { inodes } = move.volume.self
  const loc = entryLoc(directory, name, inodes.create())
  const found = await unlessGone('lookup', move.destination.lookup(move.ctx, { loc }))
  if (found?.stat.isDirectory !== true) return
  using child = inodes.ref(inodes.link(loc.inode, found.stat, directory, name))
  await withEntry(move, child, rest, use)
}
