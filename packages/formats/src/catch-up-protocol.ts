/**
 * The ipc calls by which a client compares a brick that has lost its cache with the rest of its set.
 * The README of features/index has the design. A brick does not know its set, so clients name the other
 * bricks: replicate by their changelog keys, disperse by their translators.
 */

import type { Dict } from '@ashlar/core'

/** In the reply to SETVOLUME and `STANDING`: the brick may have lost acknowledged changes. */
export const BEHIND = 'ashlar-behind'
/** A virtual xattr of a brick: not 0 if its disk has refused entries of the heal index. */
export const UNINDEXED_COUNT = 'glusterfs.xattrop_unindexed_count'
/** In the reply to SETVOLUME: identifies the last loss of the brick's cache. Empty if it has had none. */
export const LAST_CACHE_LOSS = 'ashlar-last-cache-loss'
/** In two cache invalidations, with the same number: a sync of the whole brick begins, and has succeeded. */
export const SYNC_BEGUN = 'ashlar-sync-begun'
export const SYNC_DONE = 'ashlar-sync-done'

export const CatchUpCall = {
  /** Returns `BEHIND`, `START`, `COMPARED` and `OUTLIVED`. */
  STANDING: 0x43550001,
  /** Reserves the comparison for the caller, for a few seconds. EAGAIN: another client has it. */
  CLAIM: 0x43550002,
  /** Returns the first segment of the history after `SEGMENT`: `SEGMENT`, `GFIDS` and `NEWEST`. */
  HISTORY: 0x43550003,
  /** Adds to `COMPARED`. With `COMPLETE` the brick has caught up. */
  COMPARED: 0x43550004,
  /** Removes bricks from `OUTLIVED`, because they take part in changes again. */
  RETURNED: 0x43550005,
} as const

export const CatchUpKey = {
  /** Identifies this start of the brick. */
  START: 'start',
  /** The bricks with which this one has been compared since it started, and their `START`s. */
  COMPARED: 'compared',
  COMPLETE: 'complete',
  /** The bricks without which this one has lately changed or synced something. */
  OUTLIVED: 'outlived',
  SEGMENT: 'segment',
  NEWEST: 'newest',
  GFIDS: 'gfids',
} as const

/** Most names in a list. A set has at most 31 bricks. */
export const PEERS_MAX = 128

/** These calls reveal the gfids of the whole volume, or change the brick's state. */
export function needsFullAccess(op: number): boolean {
  return op >= CatchUpCall.CLAIM && op <= CatchUpCall.RETURNED
}

/** A brick's name becomes part of a file name. */
export function isPeerName(name: string): boolean {
  return /^[\w.:+-]{1,240}$/.test(name)
}

export function setPeers(dict: Dict, key: string, names: Iterable<string>): Dict {
  return dict.setString(key, [...names].join(' '))
}

export function peersIn(dict: Dict | undefined, key: string): string[] {
  return dict?.getString(key)?.split(' ', PEERS_MAX).filter(Boolean) ?? []
}
