/** Refuses a fop whose sender does not hold the internal locks that it names (core/src/fops/lock-handle.ts). */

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
  readLatin1,
  splitOwners,
  withoutLockOwners,
  wrapFops,
  type Xlator,
} from '@ashlar/core'
import type { Gate } from '../../services.ts'
import type { ClientLocks } from './client-locks.ts'
import { ownerOf } from './waiting.ts'

interface Args {
  readonly xdata?: Dict | undefined
}

/** A client's value of `LOCK_OWNERS`, and the keys of those owners in `ClientLocks`. */
interface Naming {
  readonly client: string
  readonly text: string
  readonly keys: readonly string[]
}

/** A client confirms a lock with a stat. */
const CHECKED: readonly FopName[] = [...MODIFYING_FOPS, 'fsync', 'fsyncdir', 'stat']

/** A fop that has passed can finish: a disconnect and a fence release locks only after it. */
export function checkingLockOwners(
  clients: ClientLocks,
  gate: Gate | undefined,
  inner: Partial<Fops>,
): Xlator {
  // A stream of writes names the same owners, whose keys are long. The locks are checked each time.
  let last: Naming = { client: '', text: '', keys: [] }
  const isMissing = (key: string): boolean => !clients.holdsInternal(key)
  const refusal = ({ client }: Ctx, named: Buffer): Failure | undefined => {
    const text = readLatin1(named, 0, named.length)
    if (client !== last.client || text !== last.text)
      last = { client, text, keys: splitOwners(named).map(each => ownerOf(client, each)) }
    const missing = last.keys.findIndex(isMissing)
    if (missing === -1) return undefined
    const owner = splitOwners(named)[missing] as string
    return failure(Errno.ENOLCK, new Dict().setBytes(LOCK_OWNERS, joinOwners([owner])))
  }
  return wrapFops<Args, object>(inner, CHECKED, call => (ctx, args) => {
    const named = args.xdata?.getBytes(LOCK_OWNERS)
    if (named === undefined) return call(ctx, args)
    const refused = refusal(ctx, named)
    if (refused !== undefined) return Promise.resolve(refused)
    // The fop may end up on the destination of a move, which must check the owners too.
    return call(ctx, gate?.isCommitting === true ? args : withoutLockOwners(args))
  })
}
