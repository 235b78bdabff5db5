/**
 * Walks the directories of a volume: parents first, siblings in the order of their names. The
 * order does not depend on any brick, so the path of one directory is a checkpoint. Memory grows
 * with the subdirectories of one path, not with the files.
 */

import {
  type Ctx,
  direntType,
  forEachConcurrently,
  entryLoc,
  type FopArgs,
  type Inode,
  inodeLoc,
  OpenFlag,
  S_IFDIR,
  type Subvolume,
} from '@ashlar/core'
import { lookup } from '../lookup.ts'
import type { Distribution } from '../volume.ts'
import { MigrationError, must, together, unlessGone } from './steps.ts'

const LISTING_BYTES = 131_072
const CONCURRENT_LOOKUPS = 8
/** Replicate shows this directory of self-heal to internal processes only. */
const HEAL_DIRECTORY = '.glusterfs-anonymous-inode'
const TYPE_UNKNOWN = 0
const TYPE_DIRECTORY = direntType(S_IFDIR)

/** Whether the directory at `path` is finished (-1), is or holds the checkpoint (0), or is later. */
export function compareToCheckpoint(
  path: readonly string[],
  after: readonly string[] | null,
): -1 | 0 | 1 {
  if (after === null) return 1
  for (const [depth, name] of path.entries()) {
    const other = after[depth]
    if (name !== other) return other !== undefined && name < other ? -1 : 1
  }
  return 0
}

/** The sorted names of the subdirectories on any subvolume. */
export async function listSubdirectories(
  volume: Distribution,
  ctx: Ctx,
  directory: Inode,
): Promise<string[]> {
  const names = new Set<string>()
  await together(volume.children.map(child => collect(volume, ctx, { child, directory }, names)))
  return [...names].filter(name => !directory.isRoot || !name.startsWith(HEAL_DIRECTORY)).sort()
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

async function collect(
  volume: Distribution,
  ctx: Ctx,
  { child, directory }: { readonly child: Subvolume; readonly directory: Inode },
  names: Set<string>,
): Promise<void> {
  const fd = volume.self.openFd(directory, { flags: OpenFlag.DIRECTORY, pid: ctx.pid })
  try {
    const args = { loc: inodeLoc(directory), fd }
    if ((await unlessGone('opendir', child.opendir(ctx, args))) === undefined) return
    fd.bind()
    for (let offset: bigint | undefined = 0n; offset !== undefined; ) {
      const request: FopArgs['readdir'] = { fd, size: LISTING_BYTES, offset }
      const { entries, eof } = await must('readdir', child.readdir(ctx, request))
      for (const { name, type } of entries) {
        const candidate = type === TYPE_DIRECTORY || type === TYPE_UNKNOWN
        if (candidate && name !== '.' && name !== '..') names.add(name)
      }
      offset = eof ? undefined : entries.at(-1)?.offset
    }
  } finally {
    fd.unref()
  }
}
