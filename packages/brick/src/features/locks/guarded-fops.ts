/** Refuses a fop whose sender does not hold the internal locks that it names (core/src/lock-handle.ts). */

import {
  type Ctx,
  Dict,
  Errno,
  type Failure,
  failure,
  type FopName,
  type Fops,
  joinOwners,
  LOCK_OWNERS,
  MODIFYING_FOPS,
  splitOwners,
  wrapFops,
  type Xlator,
} from '@ashlar/core'
import type { ClientLocks } from './client-locks.ts'
import { ownerOf } from './waiting.ts'

interface Args {
  readonly xdata?: Dict | undefined
}

/** A client confirms a lock with a stat. */
const CHECKED: readonly FopName[] = [...MODIFYING_FOPS, 'fsync', 'fsyncdir', 'stat']

/** A fop that has passed can finish: a disconnect and a fence release locks only after it. */
export function checkingLockOwners(clients: ClientLocks, inner: Partial<Fops>): Xlator {
  const refusal = ({ client }: Ctx, named: Buffer): Failure | undefined => {
    const owner = splitOwners(named).find(each => !clients.holdsInternal(ownerOf(client, each)))
    if (owner === undefined) return undefined
    return failure(Errno.ENOLCK, new Dict().setBytes(LOCK_OWNERS, joinOwners([owner])))
  }
  return wrapFops<Args, object>(inner, CHECKED, call => (ctx, args) => {
    const { xdata } = args
    const named = xdata?.getBytes(LOCK_OWNERS)
    if (xdata === undefined || named === undefined) return call(ctx, args)
    const refused = refusal(ctx, named)
    if (refused !== undefined) return Promise.resolve(refused)
    // A create would store the key as an xattr.
    const rest = xdata.size === 1 ? undefined : xdata.clone()
    rest?.delete(LOCK_OWNERS)
    return call(ctx, { ...args, xdata: rest })
  })
}
