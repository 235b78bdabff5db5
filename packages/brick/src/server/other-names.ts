/**
 * Syncs a file's other names before it loses one. btrfs logs each directory on its own, so a sync of the
 * old directory can store the removal without an earlier link. A power failure would then delete the file.
 */

import {
  Errno,
  failure,
  type Failure,
  type Fops,
  isDiskError,
  isGone,
  type Loc,
  NULL_GFID,
  OpenFlag,
  ROOT_CTX,
  S_IFDIR,
  S_IFMT,
  S_IFREG,
} from '@ashlar/core'
import * as sys from '@ashlar/sys'
import type { Brick as Storage } from '../storage/posix/brick.ts'
import { BRICK_ITSELF } from '../storage/posix/writeback-errors.ts'

/** A file's only name, and its gfid handle. */
const SINGLE_NAME_LINKS = 2

/** btrfs writes nothing for a file that has not changed since its last commit. */
export async function syncOtherNames(
  storage: Storage,
  graph: Pick<Fops, 'fsync'>,
  loc: Loc,
): Promise<Failure | undefined> {
  const { self, stat } = storage
  const entry = storage.entry(loc)
  if (typeof entry === 'number') return diskFailure(entry)
  const found = sys.statat(entry.directoryFd, entry.name, stat)
  if (found < 0) return diskFailure(found)
  const type = stat.mode & S_IFMT
  if (type === S_IFDIR || stat.nlink <= SINGLE_NAME_LINKS) return undefined
  // A symbolic link or a device cannot be opened for a sync.
  if (type !== S_IFREG) return (await storage.syncAll()) < 0 ? failure(Errno.EIO) : undefined
  const gfid = storage.readGfid(entry)
  if (typeof gfid === 'number') return failure(-gfid)
  if (gfid === NULL_GFID) return undefined
  const fd = self.anonymousFd(self.inodes.obtain(gfid), OpenFlag.RDONLY)
  const reply = await graph
    .fsync({ ...ROOT_CTX, client: BRICK_ITSELF }, { fd, datasync: false })
    .finally(() => fd.unref())
  return reply.ok || isGone(reply) ? undefined : reply
}

/** The removal itself reports a missing or invalid name. */
function diskFailure(result: number): Failure | undefined {
  return isDiskError('unlink', result) ? failure(-result) : undefined
}
