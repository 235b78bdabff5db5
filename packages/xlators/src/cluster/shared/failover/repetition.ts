/** Decides whether a failed change may run again, from its outcome and the table of fops. */

import {
  type Ctx,
  type Dict,
  EntrylkCommand,
  Errno,
  type Failure,
  type Fd,
  fopKind,
  type FopKind,
  type FopName,
  type Iatt,
  isIdempotent,
  type Loc,
  LockType,
  type Step,
} from '@ashlar/core'

export interface Args {
  readonly loc?: Loc
  readonly oldloc?: Loc
  readonly newloc?: Loc
  readonly fd?: Fd
  readonly target?: Fd | string
  readonly flags?: number
  readonly steps?: readonly Step[]
  readonly flock?: { readonly type: number }
  readonly command?: number
  readonly xdata?: Dict | undefined
}
export type AnyReply =
  | {
      readonly ok: true
      readonly stat?: Iatt
      readonly poststat?: Iatt
      readonly replies?: readonly AnyReply[]
    }
  | Failure
export type AnyFop = (ctx: Ctx, args: Args) => Promise<AnyReply>

/** The only compound that runs as a whole is a write with its setattr. */
export function kindOf(fop: FopName): FopKind {
  return fop === 'compound' ? 'change' : fopKind(fop)
}

/**
 * A set undoes a creation or a lock request that has failed, on the bricks that it still reaches.
 * `isSteady`: no brick has disconnected meanwhile.
 */
export function withOutcome(fop: FopName, args: Args, failed: Failure, isSteady: boolean): Failure {
  // A brick releases internal locks with the connection, but keeps POSIX locks.
  const isUndone = requestsLock(fop, args)
    ? isSteady || fop !== 'lk'
    : isSteady && kindOf(fop) === 'creation'
  return isUndone ? { outcome: 'rolled-back', ...failed } : failed
}

/** Whether a change may have failed for a brick's absence, and can run twice. */
export function isRepeatable(fop: FopName, args: Args, reply: AnyReply | undefined): boolean {
  if (reply === undefined) return false
  if (reply.ok) {
    const { steps = [] } = args
    return (
      steps.every(step => fopKind(step.fop) === 'change' && isIdempotent(step.fop, step.args)) &&
      steps.some((step, at) => isRepeatable(step.fop, step.args as Args, reply.replies?.[at]))
    )
  }
  if (reply.errno !== Errno.ENOTCONN && reply.errno !== Errno.EIO) return false
  if (reply.outcome !== undefined) return true
  // A disk reports a failed writeback only once, so a second sync would hide it.
  if (kindOf(fop) === 'sync' && reply.errno === Errno.EIO) return false
  return fop !== 'compound' && isIdempotent(fop, args)
}

function requestsLock(fop: FopName, { flock, command }: Args): boolean {
  if (kindOf(fop) !== 'lock' || fop === 'flush') return false
  return flock === undefined ? command !== EntrylkCommand.UNLOCK : flock.type !== LockType.UNLCK
}
