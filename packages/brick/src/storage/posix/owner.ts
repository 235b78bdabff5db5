/** storage.owner-uid and storage.owner-gid: the owner of the brick's root directory. */

import { errnoText } from '@ashlar/core'
import * as sys from '@ashlar/sys'
import type { Brick } from './brick.ts'

/** -1 leaves an id unchanged. */
export function applyOwner({ root, self }: Brick): void {
  const { 'brick-uid': uid, 'brick-gid': gid } = self.options
  if (uid === -1 && gid === -1) return
  // The trailing dot follows a brick path that is a symbolic link.
  const result = sys.fchownat(sys.AT_FDCWD, `${root}/.`, uid >>> 0, gid >>> 0)
  if (result < 0)
    self.env.log.error('the owner of the brick cannot be set', { reason: errnoText(-result) })
}
