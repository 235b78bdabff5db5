/** Lists, heals and opens the directories that a rebalance crawls. */

import {
  ANONYMOUS_INODE_PREFIX,
  type Ctx,
  direntType,
  entryLoc,
  forEachConcurrently,
  type Inode,
  inodeLoc,
  listDirectory,
  S_IFDIR,
} from '@ashlar/core'
import { lookup } from '../lookup.ts'
import { type Distribution, isGone } from '../volume.ts'
import { MigrationError, stepError, together, unlessGone } from './steps.ts'

const CONCURRENT_LOOKUPS = 8
const TYPE_UNKNOWN = 0
const TYPE_DIRECTORY = direntType(S_IFDIR)

/** The names of the subdirectories on any subvolume. */
export async function listSubdirectories(
  volume: Distribution,
  ctx: Ctx,
  directory: Inode,
): Promise<string[]> {
  const names = new Set<string>()
  const listing = { self: volume.self, ctx, loc: inodeLoc(directory) }
  await together(
    volume.children.map(async child => {
      for await (const page of listDirectory({ child, ...listing })) {
        if ('ok' in page && isGone(page)) return
        if ('ok' in page) throw stepError('readdir', page)
        for (const { name, type } of page)
          if (type === TYPE_DIRECTORY || type === TYPE_UNKNOWN) names.add(name)
      }
    }),
  )
  return [...names].filter(name => !directory.isRoot || !name.startsWith(ANONYMOUS_INODE_PREFIX))
}

/**
 * Creates the subdirectories on the subvolumes that lack them. A listing shows a directory from its
 * hashed subvolume, so this must precede any change of the parent's layout.
 */
export async function healSubdirectories(
  volume: Distribution,
  ctx: Ctx,
  directory: Inode,
  names: readonly string[],
): Promise<void> {
  await forEachConcurrently(names, CONCURRENT_LOOKUPS, async name => {
    await lookup(volume, ctx, { loc: entryLoc(directory, name, volume.self.inodes.create()) })
  })
}

/** Returns a referenced inode with a current layout, or undefined if there is no such directory. */
export async function openDirectory(
  volume: Distribution,
  ctx: Ctx,
  parent: Inode,
  name: string,
): Promise<Inode | undefined> {
  const { inodes } = volume.self
  const loc = entryLoc(parent, name, inodes.create())
  const found = await unlessGone('lookup', lookup(volume, ctx, { loc }))
  if (found?.stat.isDirectory !== true) return undefined
  const anomalies = volume.states.get(loc.inode)?.layout?.anomalies()
  if (anomalies === undefined || anomalies.missing + anomalies.down + anomalies.misc > 0) {
    throw new MigrationError('retry', 'the directory is not on all subvolumes')
  }
  return inodes.ref(inodes.link(loc.inode, found.stat, parent, name))
}
