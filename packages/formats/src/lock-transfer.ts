/**
 * The protocol by which POSIX locks move with a migrating file. Its messages are lk fops on the source
 * with one of these xdata keys. A brick that ignores the keys sees an ordinary lock on the whole file,
 * and the migrator then skips a locked file.
 *
 *   1. The migrator freezes the locks: the brick grants no more, and sends each holder an upcall.
 *   2. The holder takes its locks on the destination too, and confirms each on the source.
 *   3. When all are confirmed, the freeze succeeds and the migrator commits.
 *   4. The holder waits for the migration lock, and unlocks on the subvolume that has lost the file.
 *
 * A lock is thus held on whichever subvolume is authoritative, wherever the migrator stops.
 */

import { extensionKey, OF_OWN_LOCKS } from '@ashlar/core'
/** On a request for a lock: its client takes part. On GETLK: report only the locks of other clients. */
export const LOCK_MOVABLE = extensionKey('lock-movable', OF_OWN_LOCKS)
/** On the migrator's SETLK, with the destination's name. After EAGAIN the locks stay frozen. */
export const LOCK_FREEZE = extensionKey('lock-freeze', OF_OWN_LOCKS)
/** On a holder's GETLK, with the name of the destination on which it has this lock. */
export const LOCK_COPIED = extensionKey('lock-copied', OF_OWN_LOCKS)
/** On the migrator's unlock, which ends the freeze: the source has become a stub. */
export const LOCK_MOVED = extensionKey('lock-moved', OF_OWN_LOCKS)
/** The upcall is an inodelk contention in this domain. */
export const LOCK_TRANSFER_DOMAIN = 'dht.lock.transfer'
