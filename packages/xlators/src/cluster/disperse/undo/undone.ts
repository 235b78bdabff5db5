/**
 * The xattr by which a recovery tells the interrupted writer what it has undone. A recovery without all bricks can undo
 * an acknowledged write that only one brick has lost. The writer cannot infer that from the power failures that it sees.
 */

import {
  Dict,
  type Failure,
  type Gfid,
  OpenFlag,
  ROOT_CTX,
  S_IFREG,
  UNDONE_KEY,
} from '@ashlar/core'
import { decodeNumbers, encodeNumbers } from '@ashlar/formats'
import type { AbandonedLock, Verification } from '../../shared/abandoned-writes.ts'
import { vote } from '../combine.ts'
import type { DisperseSet } from '../disperse-set.ts'
import { Change } from '../inode-lock.ts'
import { NO_BYTES, type Transactions } from '../transactions.ts'

export interface Undone {
  /** The file's data version before the recovery. */
  readonly version: number
  /** Of the first change that is undone. */
  readonly number: number
  /** The size that remains. */
  readonly size: number
}

export function undoneXattr({ version, number, size }: Undone): Dict {
  return new Dict().setBytes(UNDONE_KEY, encodeNumbers([version, number, size]))
}

export function undoes(xattr: Buffer | undefined, lock: AbandonedLock): boolean {
  if (xattr === undefined) return false
  const [version = lock.lastVersion, number = 0, size = 0] = decodeNumbers(xattr, 3) ?? []
  if (version < lock.firstVersion) return false
  // A later recovery may have replaced the xattr of this lock's.
  return version > lock.lastVersion || number <= lock.number || size < lock.size
}

/** Takes the file's lock, and thereby runs a recovery that is still due. */
export function verifyWrites(
  set: DisperseSet,
  transactions: Transactions,
  gfid: Gfid,
  abandoned: AbandonedLock,
): Promise<Verification | Failure> {
  return set.withInode(gfid, S_IFREG, inode =>
    transactions.run<Verification>(ROOT_CTX, inode, Change.NONE, NO_BYTES, async lock => {
      if (lock.awaitsRecovery) return set.noQuorum
      const fd = set.self.anonymousFd(inode, OpenFlag.RDONLY)
      const xdata = new Dict().setUint(UNDONE_KEY, 0)
      const replies = await set.onAll(lock.good, child => child.fstat(lock.ctx, { fd, xdata }))
      fd.unref()
      const { reply } = vote(set, replies, lock.good)
      if (!reply.ok) return reply
      return {
        ok: true,
        isUndone: replies.some(each => undoes(each?.xdata?.getBytes(UNDONE_KEY), abandoned)),
      }
    }),
  )
}
