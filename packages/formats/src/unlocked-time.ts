/** The evidence by which a client reads from several bricks as if it had locked them. */

import { confined, extensionKey } from '@ashlar/core'

/**
 * Requested with a lookup. The reply has the milliseconds for which the inode has certainly had no
 * inodelk, counted back from the end of the lookup. It lacks the key if the inode has one.
 */
export const UNLOCKED_MS = extensionKey('unlocked-ms', confined("it concerns one brick's locks"))
