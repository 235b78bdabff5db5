/**
 * Change watches between Ashlar mounts and bricks. They let the kernel cache for minutes.
 *
 *   mount ─ ipc IPC_WATCH ─────────────▶ brick   subscribes; repeated as a heartbeat
 *   mount ─ any fop ───────────────────▶ brick   the brick watches the objects involved
 *   mount ◀─ cache-invalidation ──────── brick   another client has changed a watched object
 *   mount ◀─ watches-lost ────────────── brick   notifications may have been missed
 *
 * The watch on a file ends with its first notification. The watch on a directory also covers its
 * entries, and each notification names the entry. The brick does not wait for the mount.
 */

import { crossing, extensionKey } from '../base/extension-keys.ts'
import { WATCHED_CACHE_MS } from '../env/staleness.ts'
import { type GraphInfo, UpcallFlag } from '../xlator.ts'

/** The ipc op that subscribes a connection. GlusterFS's bricks fail it. */
export const IPC_WATCH = 0x4157
/** xdata key of a notification. Its value is a slash and the name of the changed entry, if any. */
export const WATCH_KEY = extensionKey(
  'watch',
  crossing('it is part of upcalls only, and names an entry'),
)
/** xdata key of the reply to `IPC_WATCH`: the brick's `BrickRules`. */
export const WATCH_RULES_KEY = extensionKey('watch-rules', crossing('protocol/client consumes it'))

/** Access rules that a brick applies, and that a client's kernel may not know. */
export const BrickRules = {
  /** The brick replaces the caller's uid or groups: squashing or manage-gids. */
  IDENTITY: 1,
  /** Since its start, the brick has served a directory with an access ACL. */
  ACL: 2,
  /**
   * The file's owner and mode do not decide whether a setattr succeeds: the brick does not run as
   * unrestricted root, or has had WORM on since its start. Assumed of bricks that predate this rule.
   */
  SETATTR: 4,
} as const
/** How long a brick keeps a watch at least: the kernel's time, md-cache's maximum, and a margin. */
export const WATCH_MS = WATCHED_CACHE_MS + 600_000 + 60_000

/** Each includes XATTR: no second notification follows, so md-cache must drop everything. */
export const WatchFlags = {
  DATA: UpcallFlag.SIZE | UpcallFlag.TIMES | UpcallFlag.XATTR,
  /** TIMES makes the data caches drop the file, for the same reason. */
  ATTRIBUTES: UpcallFlag.TIMES | UpcallFlag.MODE | UpcallFlag.OWN | UpcallFlag.XATTR,
  /** The object has been renamed or has lost a link. */
  LINKS: UpcallFlag.NLINK | UpcallFlag.XATTR,
  /** The object must be looked up again, and so must all entries of a directory. */
  LOOKUP: UpcallFlag.EXPLICIT_LOOKUP | UpcallFlag.MODE | UpcallFlag.XATTR,
  /** One entry of a directory has been created or removed. */
  ENTRY: UpcallFlag.TIMES,
} as const

/** True if every change reaches a brick that notifies this client, and no other brick serves it. */
export function isWatched({ watchedLeaves, absentLeaves, brickCount }: GraphInfo): boolean {
  let covered = watchedLeaves.size
  for (const leaf of absentLeaves) if (!watchedLeaves.has(leaf)) covered += 1
  return covered === brickCount
}
