/**
 * Compounds: a short list of fops that run on one subvolume in order, up to the first that fails.
 *
 * On a brick that supports them they take one round trip (protocol/client). Elsewhere `runSteps`
 * sends the steps as plain fops. The caller can rely on the same rules in both cases:
 *
 * - Each step sees the effects of the earlier ones, but a compound is not atomic: other clients'
 *   fops may run between steps. Use a lock step for isolation.
 * - A step may use the fd that a `create`, `open` or `opendir` before it opens.
 * - The compound itself fails only if it is unknown which steps ran. As with any fop whose
 *   connection broke, any of them may have.
 * - A step may be a blocking lock, which the caller's signal cannot cancel.
 * - Put `readv` and `writev` last: a step after them costs another round trip. The exceptions are a
 *   non-blocking inodelk, a setattr and an fxattrop after a write.
 */

import { Errno } from '../base/errno.ts'
import {
  type Ctx,
  failure,
  type Fop,
  type FopArgs,
  type FopName,
  type Fops,
  type PlainFop,
  type Reply,
  type Step,
} from '../fops/fops.ts'

/** Calls a fop by name: for code that handles all fops alike. */
export function callFop<F extends FopName>(
  target: Pick<Fops, F>,
  fop: F,
  ctx: Ctx,
  args: FopArgs[F],
): Promise<Reply<F>> {
  return (target[fop] as Fop<F>)(ctx, args)
}

/** A write, and then a change of the same file's attributes, as write-behind sends them. */
export interface WriteThenSetattr {
  readonly write: { readonly ctx: Ctx; readonly args: FopArgs['writev'] }
  readonly setattr: { readonly ctx: Ctx; readonly args: FopArgs['fsetattr'] }
}

/** Recognizes the only compound that cluster translators pass on whole. */
export function asWriteThenSetattr(ctx: Ctx, steps: readonly Step[]): WriteThenSetattr | undefined {
  const [write, setattr] = steps
  if (steps.length !== 2 || write?.fop !== 'writev' || setattr?.fop !== 'fsetattr') return undefined
  if (write.args.fd !== setattr.args.fd) return undefined
  return {
    write: { ctx: write.ctx ?? ctx, args: write.args },
    setattr: { ctx: setattr.ctx ?? ctx, args: setattr.args },
  }
}

export function stepsOf({ write, setattr }: WriteThenSetattr): Step[] {
  return [
    { fop: 'writev', ...write },
    { fop: 'fsetattr', ...setattr },
  ]
}

/** Runs the steps one by one as plain fops, up to the first that fails or that `target` lacks. */
export async function runSteps(
  target: Partial<Pick<Fops, PlainFop>>,
  ctx: Ctx,
  steps: readonly Step[],
): Promise<Reply<'compound'>> {
  const replies: Reply<PlainFop>[] = []
  for (const step of steps) {
    const fop = target[step.fop] as Fop<PlainFop> | undefined
    const reply = (await fop?.call(target, step.ctx ?? ctx, step.args)) ?? failure(Errno.EOPNOTSUPP)
    if (!reply.ok && reply.errno === Errno.ENOTCONN && replies.length === 0) return reply
    replies.push(reply)
    if (!reply.ok) break
  }
  return { ok: true, replies }
}

/**
 * Runs every step on a subvolume, even if others fail. With `compounds` it uses as few round trips
 * as the failures allow; otherwise it sends the steps in parallel.
 */
export async function runEach(
  on: Pick<Fops, PlainFop | 'compound'>,
  compounds: boolean,
  ctx: Ctx,
  steps: readonly Step[],
): Promise<Reply<PlainFop>[]> {
  if (!compounds || steps.length === 1) {
    return Promise.all(
      steps.map(step => callFop<PlainFop>(on, step.fop, step.ctx ?? ctx, step.args)),
    )
  }
  const replies: Reply<PlainFop>[] = []
  while (replies.length < steps.length) {
    const reply = await on.compound(ctx, { steps: steps.slice(replies.length) })
    if (!reply.ok || reply.replies.length === 0) {
      const lost = reply.ok ? failure(Errno.EIO) : reply
      while (replies.length < steps.length) replies.push(lost)
      break
    }
    replies.push(...reply.replies)
  }
  return replies
}
