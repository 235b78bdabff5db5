/**
 * Leftovers: entries that make an rmdir fail although no listing shows them: stale linkto files,
 * and directories that are missing on their hashed subvolume. Interrupted operations and races
 * between clients leave them. Facts: `dht_rmdir_is_subvol_empty`,
 * xlators/cluster/dht/src/dht-common.c.
 */

import { type Ctx, delay, entryLoc, type Inode, isGone, type Reply } from '@ashlar/core'
import { firstEntries } from './subvolume-listing.ts'
import { isLinktoEntry } from '../linkto.ts'
import { repairName } from '../lookup.ts'
import type { Distribution } from '../volume.ts'

/** For about a second, a brick reports ENOENT for a new entry without a gfid: its creator may still be at work. */
const GFID_WAIT_MS = 2500
const GFID_POLL_MS = 100

/**
 * Looks up the entries of a directory whose listing is empty. That removes stale linkto files, and
 * heals real entries so that they are listed. Returns true if at least one entry was removed.
 */
export async function dropLeftovers(
  volume: Distribution,
  ctx: Ctx,
  directory: Inode,
): Promise<boolean> {
  const names = new Map<string, { shown: boolean; hashed: boolean }>()
  let listed = 0
  for (const child of volume.children) {
    const entries = await firstEntries(volume, ctx, directory, child)
    if ('ok' in entries) return false
    listed += entries.length
    for (const entry of entries) {
      const { shown = false, hashed = false } = names.get(entry.name) ?? {}
      names.set(entry.name, {
        shown: shown || !isLinktoEntry(volume, entry),
        hashed: hashed || volume.hashedChild(directory, entry.name) === child,
      })
    }
  }
  if ([...names.values()].some(({ shown, hashed }) => shown && hashed)) return false
  const { clock } = volume.self.env
  const deadline = clock.monotonic() + GFID_WAIT_MS
  for (const [name, { shown }] of names) {
    const repair = (): Promise<Reply<'lookup'>> =>
      repairName(volume, ctx, entryLoc(directory, name, volume.self.inodes.create()))
    while (isGone(await repair()) && shown && clock.monotonic() < deadline)
      await delay(clock, GFID_POLL_MS)
  }
  // A lookup reports ENOENT even if it failed to remove the linkto file, so progress is read from the listing.
  let left = 0
  for (const child of volume.children) {
    const entries = await firstEntries(volume, ctx, directory, child)
    if ('ok' in entries) return false
    left += entries.filter(({ name }) => names.has(name)).length
  }
  return left < listed
}
