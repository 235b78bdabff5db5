/**
 * Content prefetch: Ashlar bricks can return the content of small files in a readdirp reply, which
 * saves a request per file when a client reads a whole directory.
 */

import { extensionKey, PIECE_AS_CONTENT } from '../base/extension-keys.ts'

/**
 * In readdirp xdata, the largest file size wanted; in an entry's dict, the content. It differs from
 * GlusterFS's lookup key, with which GlusterFS bricks would build replies of unbounded size.
 */
export const LISTED_CONTENT = extensionKey('content', PIECE_AS_CONTENT)
