/**
 * Rmdir xdata: fail with ESTALE unless the entry has this gfid, which the caller has locked.
 * GlusterFS bricks ignore the key.
 */

import { CONDITION, extensionKey } from '../base/extension-keys.ts'
export const RMDIR_GFID = extensionKey('rmdir-gfid', CONDITION)
