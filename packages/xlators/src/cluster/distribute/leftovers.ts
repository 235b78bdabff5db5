/**
 * Leftovers: entries that make an rmdir fail although no listing shows them: stale linkto files,
 * and directories that are missing on their hashed subvolume. Interrupted operations and races
 * between clients leave them. Facts: `dht_rmdir_is_subvol_empty`,
 * xlators/cluster/dht/src/dht-common.c.
 */

import {
  type Ctx,
  delay,
  type DirentPlus,
  entryLoc,
  Errno,
  type Failure,
  failure,
  type Gfid,
  type Inode,
  inodeLoc,
  isGone,
  type Reply,
  type Subvolume,
} from '@ashlar/core'
import { listSubvolume } from './subvolume-listing.ts'
import { isLinktoEntry } from './linkto.ts'
import { repairName } from './lookup.ts'
import { type Distribution, internalCtx } from './volume.ts'

/** For about a second, a brick reports ENOENT for a new entry without a gfid: its creator may still be at work. */
const GFID_WAIT_MS = 2500
const GFID_POLL_MS = 100

/** The first page of a directory on one subvolume; empty if the directory is missing there. */
export async function firstEntries(
  volume: Distribution,
  ctx: Ctx,
  inode: Inode,
  child: Subvolume,
): Promise<readonly DirentPlus[] | Failure> {
  for await (const entries of listSubvolume(volume, internalCtx(ctx), {
    child,
    loc: inodeLoc(inode),
  }))
    return 'ok' in entries && isGone(entries) ? [] : entries
  return []
}

/** Returns ENOTEMPTY if the directory to be replaced has entries on any subvolume. */
export async function isOccupied(
  volume: Distribution,
  ctx: Ctx,
  gfid: Gfid,
): Promise<Failure | undefined> {
  const inode = volume.self.inodes.obtain(gfid)
  const copies = await Promise.all(
    volume.children.map(child => firstEntries(volume, ctx, inode, child)),
  )
  const refused = copies.find(copy => 'ok' in copy)
  if (refused !== undefined) return refused
  return copies.some(copy => 'length' in copy && copy.length > 0)
    ? failure(Errno.ENOTEMPTY)
    : undefined
}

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
