/**
 * The xattr `trusted.glusterfs.lockinfo`: identifies an fd that has locks on this brick, so that
 * the client's next connection can take them over in a graph switch. Facts:
 * `pl_fgetxattr_handle_lockinfo` and `pl_fsetxattr_handle_lockinfo`,
 * xlators/features/locks/src/posix.c.
 */

import { Dict, Errno, LOCK_INFO } from '@ashlar/core'
import { parseDict, serialiseDict, WireError } from '@ashlar/wire'

/** The value for an fd with locks. `brick` distinguishes this brick's fds from its replicas'. */
export function printLockInfo(brick: string, fd: number): Dict {
  return new Dict().setBytes(LOCK_INFO, serialiseDict(new Dict().setUint(brick, fd)))
}

/**
 * This brick's fd in a lockinfo value; undefined if all locks are on other bricks. EINVAL for a
 * malformed value.
 */
export function parseLockInfo(
  dict: Dict,
  brick: string,
): { readonly fd: number | undefined } | Errno {
  const bytes = dict.getBytes(LOCK_INFO)
  if (bytes === undefined) return Errno.EINVAL
  try {
    const fds = parseDict(bytes)
    const fd = fds.getNumber(brick)
    return fd === undefined && fds.has(brick) ? Errno.EINVAL : { fd }
  } catch (error) {
    if (error instanceof WireError) return Errno.EINVAL
    throw error
  }
}
