/**
 * Sends compounds to an Ashlar brick. Each step runs through its plain fop, which builds the
 * request, handles the reply and tracks fds and locks as usual. Only the sending is intercepted, to
 * put the requests into one record.
 *
 * A GlusterFS brick lacks the procedure, so its steps are sent as plain fops.
 */

import {
  callFop,
  type Ctx,
  Errno,
  type Failure,
  failure,
  type Fd,
  type Fops,
  LockCommand,
  type PlainFop,
  type Reply,
  runSteps,
  type Step,
} from '@ashlar/core'
import { isFailure, NOT_CONNECTED, type Recyclable } from '@ashlar/transport'
import {
  COMPOUND_STEPS_MAX,
  compoundProgram,
  compoundProgram2,
  type CompoundReply,
  type CompoundStep,
  fdOfStep,
  fopProgram,
  opensFd,
  type Procedure,
} from '@ashlar/wire'
import type { Link } from './link.ts'
import { appendsUnopened, openLate } from './recovery.ts'
import { holdOpen } from './release.ts'

const { WRITE } = fopProgram.procedures
/** The fops that may follow a write in its record. */
const AFTER_WRITE: ReadonlySet<PlainFop> = new Set<PlainFop>([
  'inodelk',
  'setattr',
  'fsetattr',
  'fxattrop',
])

/** The requests collected for one record, and the callbacks for their replies. */
export class Collected {
  readonly steps: CompoundStep[] = []
  readonly answer: ((reply: never) => void)[] = []
  readonly #link: Link
  readonly #caller: Ctx
  #fds: Map<Fd, number> | undefined
  /** The procedure of the step that has file data. A record has at most one. */
  #withData: CompoundStep['row'] | undefined

  constructor(link: Link, caller: Ctx) {
    this.#link = link
    this.#caller = caller
  }

  /** True if the step fits in this record, which file data normally ends. */
  takes(step: Step): boolean {
    if (this.steps.length === COMPOUND_STEPS_MAX) return false
    if (this.#withData === undefined) return true
    if (this.#withData !== WRITE || this.#fds !== undefined) return false
    const waits = step.fop === 'inodelk' && step.args.command === LockCommand.SETLKW
    return AFTER_WRITE.has(step.fop) && !waits
  }

  get program(): typeof compoundProgram {
    const isPlain = this.#withData !== WRITE || this.steps.at(-1)?.row === WRITE
    return isPlain ? compoundProgram : compoundProgram2
  }

  /** Collects a request from `Link.call`. `answer` is not called if an earlier step fails. */
  add<Q, R>(row: Procedure<Q, R>, ctx: Ctx, args: Q, answer: (reply: R | Failure) => void): void {
    const credential = ctx === this.#caller ? undefined : this.#link.credential(ctx)
    this.steps.push({ row, credential, args })
    this.answer.push(answer)
    if (row.payload !== undefined) this.#withData = row
  }

  /** The step that was added last opens `fd`. */
  opens(fd: Fd): void {
    if (!opensFd((this.steps.at(-1) as CompoundStep).row)) return
    this.#fds ??= new Map()
    this.#fds.set(fd, fdOfStep(this.steps.length - 1))
  }

  /** The placeholder number of an fd that a step of this record opens. */
  fdOf(fd: Fd): number | undefined {
    return this.#fds?.get(fd)
  }
}

/** The fop over one link; `plain` are the fops of the same link. */
export function compoundFop(link: Link, plain: Pick<Fops, PlainFop>): Pick<Fops, 'compound'> {
  return {
    async compound(ctx, { steps }) {
      if (
        !link.peer.capabilities.compounds ||
        steps.length < 2 ||
        steps.some(({ fop }) => fop === 'lk')
      )
        return runSteps(plain, ctx, steps)
      if (!link.peer.ready || link.peer.liveness.fenced) return NOT_CONNECTED
      const unopened = unopenedFd(link, steps)
      if (unopened !== undefined) {
        const refused = await openLate(link, unopened)
        if (refused !== 0) return failure(refused)
      }
      const caller = withoutSignal(ctx)
      const replies: Reply<PlainFop>[] = []
      while (replies.length < steps.length) {
        const sent = await send(link, plain, caller, steps.slice(replies.length))
        if (!Array.isArray(sent)) {
          // Earlier records have their replies; the outcome of the remaining steps is unknown.
          if (replies.length === 0) return sent
          replies.push(sent)
          break
        }
        if (sent.length === steps.length) return { ok: true, replies: sent }
        replies.push(...sent)
        if (sent.at(-1)?.ok !== true) break
      }
      return { ok: true, replies }
    },
  }
}

function opens({ fop }: Step): boolean {
  return fop === 'open' || fop === 'create'
}

/** The fd of an append that is neither open on the brick nor opened by a step before it. */
function unopenedFd(link: Link, steps: readonly Step[]): Fd | undefined {
  for (let i = 0; i < steps.length; i++) {
    const { fop, args } = steps[i] as Step
    if (fop !== 'writev' || !appendsUnopened(link, args)) continue
    const { fd } = args
    const opened = steps.some(
      (each, before) => before < i && 'fd' in each.args && each.args.fd === fd && opens(each),
    )
    if (!opened) return fd
  }
  return undefined
}

/**
 * Removes the caller's signal. A lock inside a compound cannot be cancelled, because the later
 * steps run as soon as it is granted.
 */
function withoutSignal(ctx: Ctx): Ctx {
  return ctx.signal === undefined ? ctx : { ...ctx, signal: undefined }
}

/**
 * Sends as many steps as fit in one record. Returns their replies up to the first failed step, or a
 * failure if the record got no reply.
 */
async function send(
  link: Link,
  plain: Pick<Fops, PlainFop>,
  ctx: Ctx,
  steps: readonly Step[],
): Promise<Reply<PlainFop>[] | Failure> {
  const collected = new Collected(link, ctx)
  const answers: Promise<Reply<PlainFop>>[] = []
  for (const step of steps) {
    if (!collected.takes(step)) break
    const before = collected.steps.length
    const caller = step.ctx === undefined ? ctx : withoutSignal(step.ctx)
    answers.push(gather(link, plain, caller, step, collected))
    // The step failed locally: send the steps before it, and none after it.
    if (collected.steps.length === before) break
    if ('fd' in step.args) collected.opens(step.args.fd)
  }
  if (collected.steps.length > 0) {
    const { rpc } = link.peer
    const { program } = collected
    const reply = rpc.call(
      program,
      program.procedures.COMPOUND,
      collected.steps,
      link.credential(ctx),
      ctx.lazy,
    )
    for (const { args } of steps) if ('fd' in args) holdOpen(link, args.fd, reply)
    const failed = dispatchReplies(await reply, collected)
    if (failed !== undefined) {
      for (const answer of collected.answer) answer(failed as never)
      return failed
    }
  }
  const replies: Reply<PlainFop>[] = []
  for (const answer of answers) {
    const reply = await answer
    replies.push(reply)
    if (!reply.ok) break
  }
  return replies
}

/** Runs the plain fop to collect its request, which it builds before its first `await`. */
function gather(
  link: Link,
  plain: Pick<Fops, PlainFop>,
  ctx: Ctx,
  step: Step,
  collected: Collected,
): Promise<Reply<PlainFop>> {
  link.collecting = collected
  try {
    return callFop<PlainFop>(plain, step.fop, ctx, step.args)
  } finally {
    link.collecting = undefined
  }
}

/** Passes each step its reply, or returns the failure of the whole record. */
function dispatchReplies(
  reply: (CompoundReply & Recyclable) | Failure,
  { steps, answer }: Collected,
): Failure | undefined {
  if (isFailure(reply)) return reply
  if (reply.ret < 0) return failure(reply.errno)
  if (!matchesSteps(reply, steps)) return failure(Errno.EIO)
  const last = reply.steps.at(-1)
  if (last?.row.fop === 'readv' && reply.done !== undefined)
    (last.reply as Recyclable).done = reply.done
  reply.steps.forEach((step, i) => (answer[i] as (reply: unknown) => void)(step.reply))
  return undefined
}

/** Checks that the replies match the steps, and end early only after a failure. */
function matchesSteps({ steps: replies }: CompoundReply, steps: readonly CompoundStep[]): boolean {
  if (replies.length === 0 || replies.length > steps.length) return false
  const failed = (reply: unknown): boolean => (reply as { ret: number }).ret < 0
  return replies.every(({ row, reply }, i) => {
    if (row !== steps[i]?.row) return false
    return i === replies.length - 1 ? i === steps.length - 1 || failed(reply) : !failed(reply)
  })
}
