/**
 * Verifies that every entry of a directory is reachable through its hashed subvolume. A layout that
 * asserts this (its commit hash is the volume's) lets a lookup trust ENOENT from the hashed
 * subvolume. While another brick is down, that is the difference between ENOENT and ENOTCONN.
 *
 * No mkdir writes the root's layout, and GlusterFS leaves it unconfirmed
 * (`DHT_LAYOUT_HASH_INVALID`, xlators/cluster/dht/src/dht-selfheal.c). Ashlar confirms it by
 * listing the root under the layout locks. It stays valid: every later operation leaves a linkto
 * file on the hashed subvolume, and a change of the ranges also changes the commit hash.
 */

import type { Ctx, Inode, Loc, Subvolume } from '@ashlar/core'
import { listSubvolume } from './subvolume-listing.ts'
import type { Layout } from '../layout.ts'
import { isLinktoEntry } from '../linkto.ts'
import type { Distribution } from '../volume.ts'

/** Entries listed on one subvolume. A larger directory stays unconfirmed. */
const NAMES_MAX = 1000

/** `real`: the entry is not a linkto file. */
type Names = ReadonlyMap<string, { readonly real: boolean }>

/**
 * True if every entry is on its hashed subvolume or has a linkto file there; false if that is
 * unknown.
 */
export async function allInPlace(
  volume: Distribution,
  ctx: Ctx,
  loc: Loc,
  layout: Layout,
): Promise<boolean> {
  const lists = await Promise.all(
    volume.children.map(child => namesOn(volume, ctx, { child, loc })),
  )
  return lists.every(list => {
    if (list === undefined) return false
    for (const [name, { real }] of list) {
      const home = layout.search(volume.names.hash(name))
      if (real && (home === undefined || lists[home]?.has(name) !== true)) return false
    }
    return true
  })
}

/** Returns undefined if the listing fails or is too long. */
async function namesOn(
  volume: Distribution,
  ctx: Ctx,
  copy: { child: Subvolume; loc: Loc },
): Promise<Names | undefined> {
  const names = new Map<string, { real: boolean }>()
  for await (const entries of listSubvolume(volume, ctx, copy)) {
    if ('ok' in entries) return undefined
    for (const entry of entries) names.set(entry.name, { real: !isLinktoEntry(volume, entry) })
    if (names.size > NAMES_MAX) return undefined
  }
  return names
}

/** Only the root is audited, once, and only before the first rebalance, which may be about to change it. */
export function wantsAudit(volume: Distribution, inode: Inode, layout: Layout): boolean {
  return (
    inode.isRoot &&
    !volume.rootAudited &&
    volume.volumeCommitHash === 0 &&
    volume.self.options['lookup-optimize'] &&
    layout.commitHash !== volume.volumeCommitHash
  )
}
