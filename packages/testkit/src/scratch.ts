/** Where unit tests put bricks whose file system does not matter to them. */

import { existsSync, mkdtempSync, rmdirSync, statfsSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { lsetxattr } from '@ashlar/sys'
import { IS_LONG_RUN } from './long-run.ts'

const TMPFS = '/dev/shm'
const FREE_BYTES_MIN = 4 * 1024 ** 3

/** Before Linux 6.6 tmpfs has only `trusted.*` xattrs, and the tests also set `user.*` ones. */
function isTmpfsUsable(): boolean {
  if (!existsSync(TMPFS)) return false
  const { bavail, bsize } = statfsSync(TMPFS)
  if (bavail * bsize < FREE_BYTES_MIN) return false
  const probe = mkdtempSync(`${TMPFS}/ashlar-probe-`)
  try {
    return lsetxattr(probe, 'user.probe', Buffer.from('x'), 0) === 0
  } finally {
    rmdirSync(probe)
  }
}

let parent: string | undefined

/**
 * Returns the directory in which to create bricks: a tmpfs in `npm test`, where creating and syncing files is
 * several times faster, and the disk in `npm run test:long` or if there is no suitable tmpfs.
 */
export function scratchParent(): string {
  parent ??= !IS_LONG_RUN && isTmpfsUsable() ? TMPFS : tmpdir()
  return parent
}
