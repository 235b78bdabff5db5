/**
 * Removes stale links from the destination of a migration. An aborted migration leaves a linkto file
 * there, and a client with an older layout does not remove it when it renames the file. A rename
 * that a power failure has undone leaves one too. The next copy has the same gfid, so the old name
 * would come back as a hard link, and a special file could not be created.
 */

import { entryLoc, GFID_TO_PATH, type Inode, inodeLoc, type Loc } from '@ashlar/core'
import { hasName, removeName } from './names.ts'
import { type Move, unlessGone } from './steps.ts'

/** The default of `storage.gfid2path-separator`, before the slash that begins each path. */
const SEPARATOR = /:(?=\/)/

export async function dropStaleLinks(move: Move): Promise<void> {
  const { volume, ctx, destination, inode } = move
  // This request can crash a GlusterFS brick.
  if (!destination.capabilities().stableHandles) return
  const reply = await destination.getxattr(ctx, { loc: inodeLoc(inode), name: GFID_TO_PATH })
  const paths = reply.ok ? reply.dict.getString(GFID_TO_PATH) : undefined
  for (const path of paths?.split(SEPARATOR) ?? []) {
    const components = path.split('/').filter(component => component !== '')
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
  const child = inodes.ref(inodes.link(loc.inode, found.stat, directory, name))
  try {
    await withEntry(move, child, rest, use)
  } finally {
    inodes.unref(child)
  }
}
