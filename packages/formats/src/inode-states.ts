/** The xdata keys by which clients and bricks follow an inode that loses a name (capability `inodeStates`). */

import { confined, crossing, extensionKey } from '@ashlar/core'

const OF_INODE = crossing('all pieces of a file have the same gfid, links and descriptors')

/** In the xdata of a lookup: the number of the file's descriptors on the brick. */
export const OPEN_FD_COUNT = 'glusterfs.open-fd-count'

/** Requested by a lookup of a gfid. Its ESTALE has the key if a client has removed the inode's last name in the last minute. */
export const JUST_REMOVED = extensionKey('just-removed', confined('only the set can weigh it'))

/** Requested by an unlink or a rename. The reply has the gfid of a file that has lost a link, and has another or is open. */
export const SURVIVOR = extensionKey('survivor', OF_INODE)

/**
 * In a migrator's fsync or unlink of the source. The brick sends each client that has the file open a contention upcall
 * with this key as its domain. The reply has the key if a client other than the migrator may have it open.
 */
export const FILE_MOVED = extensionKey('file-moved', OF_INODE)
