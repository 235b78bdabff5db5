/**
 * Runs compounds on a brick: the steps go through the handlers of program 400 in order, up to the
 * first that fails.
 *
 * A step may be a blocking lock. The connection must still be read meanwhile, or the unlock that it
 * waits for could never arrive (deadlock). Such compounds are therefore not counted as in flight,
 * and to bound their memory they fail with EINVAL if they carry file data.
 */

import {
  type Ctx,
  type Dict,
  EntrylkCommand,
  Errno,
  type Failure,
  failure,
  LockCommand,
} from '@ashlar/core'
import {
  type AnyProcedure,
  type CompoundReply,
  type CompoundStep,
  type CompoundStepReply,
  type Credential,
  fopProgram,
  type FopStatus,
  opensFd,
  resolveFds,
} from '@ashlar/wire'
import type { Recyclable } from '@ashlar/transport'
import type { Brick } from './brick.ts'
import type { Callers } from './callers.ts'
import { COMPOUND_CONTENT_BYTES, contentIn, withContentUpTo } from './contents.ts'
import type { Fence } from './fence.ts'
import { handlerOf } from './fops.ts'
import type { Liveness } from './liveness/index.ts'
import { structureOf } from './replies.ts'
import type { Session } from './session.ts'

const P = fopProgram.procedures
const RANGE_LOCKS: ReadonlySet<AnyProcedure> = new Set<AnyProcedure>([P.LK, P.INODELK, P.FINODELK])
const NAME_LOCKS: ReadonlySet<AnyProcedure> = new Set<AnyProcedure>([P.ENTRYLK, P.FENTRYLK])
/** An fd number that no client has. */
const NO_FD = Number.MAX_SAFE_INTEGER

/** True if one of the steps is a blocking lock. */
export function mayWait(steps: readonly CompoundStep[]): boolean {
  return steps.some(({ row, args }) => {
    const { command } = args as { command?: number }
    if (RANGE_LOCKS.has(row)) return command === LockCommand.SETLKW
    return NAME_LOCKS.has(row) && command === EntrylkCommand.LOCK
  })
}

export interface CompoundCall {
  readonly brick: Brick
  readonly session: Session
  /** The caller of steps that name none. */
  readonly ctx: Ctx
  readonly credential: Credential
  readonly callers: Callers
  readonly liveness: Liveness
  readonly fence: Fence
  readonly steps: readonly CompoundStep[]
}

/** Runs the steps. Returns a failure only if none was run. */
export async function runCompound(call: CompoundCall): Promise<CompoundReply | Failure> {
  const { brick, session, ctx, callers, liveness, fence, steps } = call
  const waits = mayWait(steps)
  if (waits && steps.some(({ row }) => row === P.WRITE)) return failure(Errno.EINVAL)
  const replies: CompoundStepReply[] = []
  let content = COMPOUND_CONTENT_BYTES
  let isShort = false
  for (const next of steps) {
    const { row, credential, args } = next
    const handler = handlerOf(row, session)
    let caller = ctx
    if (credential !== undefined) {
      const identity = callers.identify(credential, session.trusted)
      caller = session.ctx(credential, identity instanceof Promise ? await identity : identity)
    }
    // A disconnect or a fence has released the earlier steps' locks, so no further step may run.
    const unlocked = session.closed || session.fenced
    const refused =
      liveness.mayBeLate(session, steps, replies.length) ||
      fence.defers(session, next, credential ?? call.credential)
    if (handler === undefined || unlocked || refused) {
      const problem = failure(unlocked ? Errno.ENOTCONN : refused ? Errno.EAGAIN : Errno.EOPNOTSUPP)
      replies.push({ row, reply: structureOf(row, problem) })
      break
    }
    // Disperse stores a file's size in this way, and no fragment may be shorter than its size implies.
    if (row === P.FXATTROP && isShort) {
      replies.push({ row, reply: structureOf(row, failure(Errno.ENOSPC)) })
      break
    }
    liveness.running(session, row, args, credential ?? call.credential)
    const resolved = resolveFds(args, step => openedBy(replies[step])) as { xdata?: Dict }
    const asked =
      row === P.LOOKUP ? { ...resolved, xdata: withContentUpTo(resolved.xdata, content) } : resolved
    // In a blocking compound, count only the other steps as running fops of the session.
    const works = waits && !RANGE_LOCKS.has(row) && !NAME_LOCKS.has(row)
    if (works) session.begun()
    try {
      const result = await handler({ brick, session, ctx: caller, args: asked as never })
      const reply = structureOf(row, result)
      replies.push({ row, reply })
      if (row === P.LOOKUP) content -= contentIn((reply as { xdata?: Dict }).xdata)
      if ((reply as FopStatus).ret < 0) break
      if (row === P.WRITE)
        isShort = (reply as FopStatus).ret < (args as { data: Buffer }).data.length
    } finally {
      if (works) session.ended()
    }
  }
  const { done } = (replies.at(-1)?.reply ?? {}) as Recyclable
  const reply: CompoundReply & Recyclable = { ret: 0, errno: 0, steps: replies, done }
  return reply
}

function openedBy(step: CompoundStepReply | undefined): number {
  return step !== undefined && opensFd(step.row) ? (step.reply as { fd: number }).fd : NO_FD
}
