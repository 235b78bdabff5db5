/**
 * The registry of protocol extensions: the xdata keys that Ashlar adds to GlusterFS's protocol, and
 * whether each may cross a translator that splits a file over its children (stripe, disperse).
 *
 * A brick evaluates a key against its own piece of a file. Most keys therefore give wrong results
 * above such a translator, without any error. A key that is not listed here does not cross.
 */

import {
  COPY_TORN,
  GFIDS_BY_PREFIX,
  KEEP_MARKS,
  LISTED_CONTENT,
  LOCK_CHANGES,
  LOCK_CLEAN,
  LOCK_OPTIONAL,
  MARK_HELD,
  NAMES_LEASE,
  OBJECT_GONE,
  ONLY_GRANTED,
  RENAME_GFID,
  RENAME_NOREPLACE_KEY,
  RESERVED_RANGES,
  RMDIR_GFID,
  SYNC_WHOLE_BRICK,
  SYNC_WITHOUT,
  UNLINK_GFID,
  UNLINK_LAST,
  UNLINK_NO_LINKTO,
  WATCH_KEY,
  WATCH_RULES_KEY,
  WHOLE_LISTING,
  WITHOUT_LOCKED,
} from '@ashlar/core'
import { FROM_DISK, READ_SUSPECT } from './inspection-protocol.ts'
import { LOCK_COPIED, LOCK_FREEZE, LOCK_MOVABLE, LOCK_MOVED } from './lock-transfer.ts'
import { UNDO_KEY } from './undo-protocol.ts'

const PREFIX = 'ashlar.'

/** GlusterFS's key for a small file's content in a lookup. It has the hazard of `LISTED_CONTENT`. */
export const LOOKUP_CONTENT = 'glusterfs.content'
/** In the xdata of every change of data that GlusterFS's features/shard sends. */
export const UPDATE_ATOMIC = 'glusterfs.write-update-atomic'

export interface Extension {
  /** The key may pass unchanged through a translator that splits data. */
  readonly crosses: boolean
  readonly reason: string
}

const CONTENT = { crosses: false, reason: 'a brick returns its piece as the whole content' }
const CHANGELOG = { crosses: false, reason: "it concerns replicate's changelog" }
const OWN_LOCKS = { crosses: true, reason: 'each brick migrates its own locks' }
const CONDITION = {
  crosses: false,
  reason: 'each brick decides alone, so some pieces could change and others not',
}

export const EXTENSIONS: ReadonlyMap<string, Extension> = new Map([
  [LISTED_CONTENT, CONTENT],
  [LOOKUP_CONTENT, CONTENT],
  [NAMES_LEASE, { crosses: false, reason: "one child's lease can cause a false ENOENT" }],
  [RESERVED_RANGES, { crosses: false, reason: 'the offsets are those of one piece' }],
  [LOCK_CHANGES, CHANGELOG],
  [LOCK_CLEAN, CHANGELOG],
  [WITHOUT_LOCKED, CHANGELOG],
  [COPY_TORN, CHANGELOG],
  [SYNC_WITHOUT, CHANGELOG],
  [MARK_HELD, { crosses: false, reason: "it concerns one fragment's dirty mark" }],
  [UNDO_KEY, { crosses: false, reason: "it concerns one fragment's undo log" }],
  [READ_SUSPECT, { crosses: false, reason: 'a heal sends it to single bricks' }],
  [FROM_DISK, { crosses: false, reason: 'a heal sends it to single bricks' }],
  [GFIDS_BY_PREFIX, { crosses: false, reason: 'a mount sends it to single bricks' }],
  [UNLINK_GFID, CONDITION],
  [UNLINK_LAST, CONDITION],
  [UNLINK_NO_LINKTO, CONDITION],
  [RENAME_NOREPLACE_KEY, CONDITION],
  [RENAME_GFID, CONDITION],
  [RMDIR_GFID, CONDITION],
  [KEEP_MARKS, { crosses: true, reason: 'after a refusal the change is repeated on all pieces' }],
  [SYNC_WHOLE_BRICK, { crosses: true, reason: 'each brick flushes itself' }],
  [LOCK_OPTIONAL, { crosses: true, reason: 'any lock that does not wait can fail with EAGAIN' }],
  [ONLY_GRANTED, OWN_LOCKS],
  [LOCK_MOVABLE, OWN_LOCKS],
  [LOCK_FREEZE, OWN_LOCKS],
  [LOCK_COPIED, OWN_LOCKS],
  [LOCK_MOVED, OWN_LOCKS],
  [WATCH_KEY, { crosses: true, reason: 'it is part of upcalls only, and names an entry' }],
  [WATCH_RULES_KEY, { crosses: true, reason: 'protocol/client consumes it' }],
  [WHOLE_LISTING, { crosses: true, reason: 'it must pass shard, and distribute consumes it' }],
  [OBJECT_GONE, { crosses: true, reason: 'it never leaves a brick' }],
])

/** Whether `key` may cross a translator that splits data. Keys that are no extension do. */
export function crossesSplit(key: string): boolean {
  return EXTENSIONS.get(key)?.crosses ?? !key.startsWith(PREFIX)
}
