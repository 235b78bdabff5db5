/** A brick without redundancy is a set of one, whose protocol/client keeps the POSIX locks itself. */

import {
  type Ctx,
  type Fops,
  layered,
  LOCK_INFO,
  runSteps,
  type Step,
  type XlatorSelf,
} from '@ashlar/core'
import { LOCK_FREEZE, NO_CHILDREN } from '@ashlar/formats'
import { guardingWrites } from '../../cluster/shared/posix-locks/guarded-writes.ts'
import { PosixLocks } from '../../cluster/shared/posix-locks/index.ts'
import type { ClientState } from './client-state.ts'

type AnyFop = (ctx: Ctx, args: never) => Promise<unknown>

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

/** Returns fops that use `locks`, unless a set has attached itself. */
export function withLoneLocks(plain: Fops, state: ClientState, locks: PosixLocks): Fops {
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
  const fops = layered(locking, guardingWrites)
  const chosen = Object.entries(fops).map(([name, lone]: [string, AnyFop]) => {
    const inSet = plain[name as keyof Fops] as AnyFop
    const either: AnyFop = (ctx, args) => (state.isAttached ? inSet : lone)(ctx, args)
    return [name, lone === inSet ? inSet : either]
  })
  return Object.fromEntries(chosen) as Fops
}
