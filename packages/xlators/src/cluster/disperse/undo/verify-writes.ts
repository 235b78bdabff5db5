/** Asks the bricks whether a recovery has undone the writes of a lock that has lost its quorum. */

import {
  Dict,
  type Failure,
  type Gfid,
  OpenFlag,
  ROOT_CTX,
  S_IFREG,
  UNDONE_KEY,
} from '@ashlar/core'
import type { AbandonedLock, Verification } from '../../shared/abandoned-writes.ts'
import { vote } from '../combine.ts'
import type { DisperseSet } from '../disperse-set.ts'
import { Change } from '../inode-lock.ts'
import { NO_BYTES, type Transactions } from '../transactions.ts'
import { undoes } from './undone.ts'

/** Takes the file's lock, and thereby runs a recovery that is still due. */
export function verifyWrites(
  set: DisperseSet,
  transactions: Transactions,
  gfid: Gfid,
  abandoned: AbandonedLock,
): Promise<Verification | Failure> {
  return set.withInode(gfid, S_IFREG, inode =>
    transactions.run<Verification>(ROOT_CTX, inode, Change.NONE, NO_BYTES, async lock => {
      if (lock.damage.awaitsRecovery) return set.noQuorum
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
