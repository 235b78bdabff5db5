/** Finds the clients whose silence would block others. */

import type { LockWaiter } from '../../hooks.ts'
import { priorityOf } from '../../throttle.ts'
import type { InodeLocks } from './inode-locks.ts'

/** The clients that hold or await locks of replicate or disperse. */
export function lockHolders(locked: Iterable<InodeLocks>): Map<string, LockWaiter> {
  const holders = new Map<string, LockWaiter>()
  for (const locks of locked) {
    locks.visitSetLocks(({ client }, waiter) => {
      const known = holders.get(client) ?? 'none'
      if (waiter === undefined || waiter.client === client || known === 'client')
        holders.set(client, known)
      else holders.set(client, priorityOf(waiter.pid) === 'client' ? 'client' : 'background')
    })
  }
  return holders
}
