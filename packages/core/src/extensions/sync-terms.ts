/** xdata keys of fsync that make many files durable with one flush of the brick. */

import { crossing, extensionKey, OF_CHANGELOG } from '../base/extension-keys.ts'

/** No user waits for this fsync, so it may be batched (`posix_fsync`, posix-inode-fd-ops.c). */
export const SYNC_BATCHED = 'batch-fsync'
/** In an fsync of the root, or any fsyncdir: flush the whole brick. Ashlar bricks echo the key. */
export const SYNC_WHOLE_BRICK = extensionKey('sync-brick', crossing('each brick flushes itself'))
/** In that echo: a writeback has failed earlier, and a writer does not know yet. Only a sync of its file tells it. */
export const OWES_ERRORS = 2
/** With `SYNC_WHOLE_BRICK`: a program syncs the mount, and is to learn of lost writes. Bricks ignore it. */
export const SYNC_MOUNT = extensionKey('sync-mount', crossing('each set reports its own losses'))
/**
 * With `SYNC_WHOLE_BRICK` in an fsyncdir: the brick tells its clients of the sync. A client could not
 * otherwise know that its writes had survived until their files migrated, once the brick is removed.
 */
export const SYNC_ANNOUNCED = extensionKey(
  'sync-announced',
  crossing('each brick announces its own'),
)
/** In a setxattr: the file's data depends on the xattr, so an fsync must report its loss. Bricks ignore it. */
export const PART_OF_DATA = extensionKey(
  'part-of-data',
  crossing('each set reports its own losses'),
)
/** From replicate: the changelog keys of the bricks that miss this sync, separated by spaces. */
export const SYNC_WITHOUT = extensionKey('sync-without', OF_CHANGELOG)
