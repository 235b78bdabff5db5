/** A brick without redundancy is a set of one, whose protocol/client keeps the POSIX locks itself. */

import { type Fops, layered, LOCK_INFO, runSteps, type Step, type XlatorSelf } from '@ashlar/core'
import { LOCK_FREEZE, NO_CHILDREN } from '@ashlar/formats'
import { guardingWrites } from '../../cluster/shared/posix-locks/guarded-writes.ts'
import { PosixLocks } from '../../cluster/shared/posix-locks/index.ts'
import type { ClientState } from './client-state.ts'

export function loneLocks(
  self: Pick<XlatorSelf, 'env' | 'graph'>,
  state: ClientState,
  { lk }: Pick<Fops, 'lk'>,
): PosixLocks {
  return new PosixLocks({
    self,
    children: [{ lk, lockLink: state }],
    awaited: NO_CHILDREN,
    hasQuorum: members => members !== NO_CHILDREN,
  })
}

/** Returns fops that use `locks`. */
export function withLoneLocks(plain: Fops, locks: PosixLocks): Fops {
  const changesLocks = ({ fop, args }: Step): boolean =>
    fop === 'lk' || (fop === 'flush' && locks.hasLocks(args.fd))
  const locking: Fops = {
    ...plain,
    lk: (ctx, args) =>
      args.xdata?.has(LOCK_FREEZE) === true ? plain.lk(ctx, args) : locks.lk(ctx, args),
    flush: (ctx, args) => locks.flush(ctx, args.fd, () => plain.flush(ctx, args)),
    fgetxattr: (ctx, args) =>
      args.name === LOCK_INFO
        ? locks.surrender(ctx, args.fd, () => plain.fgetxattr(ctx, args))
        : plain.fgetxattr(ctx, args),
    compound: (ctx, args) =>
      args.steps.some(changesLocks) ? runSteps(fops, ctx, args.steps) : plain.compound(ctx, args),
  }
  const fops: Fops = layered(locking, guardingWrites)
  return fops
}
