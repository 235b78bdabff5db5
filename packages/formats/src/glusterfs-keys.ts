/** xdata keys of GlusterFS that several translators must recognize. */

import { PIECE_AS_CONTENT, registerKey } from '@ashlar/core'

/** Requests a small file's content in a lookup. It has the hazard of `LISTED_CONTENT`. */
export const LOOKUP_CONTENT = registerKey('glusterfs.content', PIECE_AS_CONTENT)
/** In the xdata of every change of data that GlusterFS's features/shard sends. */
export const UPDATE_ATOMIC = 'glusterfs.write-update-atomic'
/** The xattr with a directory's hash range on one subvolume of distribute. */
export const LAYOUT_KEY = 'trusted.glusterfs.dht'
