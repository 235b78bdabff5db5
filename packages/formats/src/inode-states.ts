/** The xdata keys by which clients and bricks follow an inode that loses a name (capability `inodeStates`). */

import { crossing, extensionKey } from '@ashlar/core'

const OF_INODE = crossing('all pieces of a file have the same gfid, links and descriptors')

/** In the xdata of a lookup: the number of the file's descriptors on the brick. */
export const OPEN_FD_COUNT = 'glusterfs.open-fd-count'

/** Requested by an unlink or a rename. The reply has the gfid of a file that has lost a link, and has another or is open. */
export const SURVIVOR = extensionKey('survivor', OF_INODE)
