/**
 * Ends an interrupted migration from its source, before a drain. The marks name a subvolume, which the commit removes or
 * renames. The drain's own subvolumes need not lead to the file, because a rename removes its copy.
 */

import { entryLoc, type Inode, type Subvolume } from '@ashlar/core'
import { repairName } from '../lookup.ts'
import { newInodeLoc } from '../volume.ts'
import type { DescribedEntry } from './directories.ts'
import type { JobDeps } from './job.ts'
import { migrate } from './migrate.ts'
import { unlessGone } from './steps.ts'

/** Rolls the migration back, or completes it if it was committed. Throws MigrationError. */
export async function endInterruptedMigration(
  { volume, ctx, signal }: JobDeps,
  directory: Inode,
  { name, stat }: DescribedEntry,
  source: Subvolume,
): Promise<void> {
  const { inodes } = volume.self
  using inode = inodes.ref(inodes.link(inodes.create(), stat))
  const loc = entryLoc(directory, name, inode)
  const moved = await migrate(volume, ctx, {
    inode,
    source,
    hashed: volume.hashedChild(directory, name) ?? source,
    names: [loc],
    signal,
    // No data is copied.
    destinationFor: () => source,
    requireStable: () => {},
    copied: () => {},
  })
  if (moved !== undefined) await unlessGone('lookup', repairName(volume, ctx, newInodeLoc(loc)))
}
