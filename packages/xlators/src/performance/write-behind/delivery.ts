/** Sends one entry of a write queue to the layer below: its data, and then its attributes. */

import {
  type Ctx,
  EMPTY_IATT,
  Errno,
  failure,
  type FopArgs,
  type Fops,
  type Reply,
  stepsOf,
} from '@ashlar/core'
import type { AttributeChange } from './new-file.ts'

export type Below = Pick<Fops, 'writev' | 'fsetattr' | 'compound'>

/** The early acknowledgement of a write. It has no attributes. */
export function early(written: number): Reply<'writev'> {
  return { ok: true, prestat: EMPTY_IATT, poststat: EMPTY_IATT, written }
}

/**
 * Sends a write. After a short write it sends the remainder, if `acknowledged` says that the caller
 * has been told of all the data. That is asked after each reply.
 */
export async function deliver(
  below: Below,
  ctx: Ctx,
  args: FopArgs['writev'],
  acknowledged: () => boolean,
): Promise<Reply<'writev'>> {
  const { data, offset } = args
  let at = 0
  for (;;) {
    const rest = at === 0 ? args : { ...args, data: data.subarray(at), offset: offset + at }
    const reply = await below.writev(ctx, rest)
    const promised = acknowledged()
    if (!reply.ok) return at > 0 && !promised ? early(at) : reply
    at += reply.written
    if (at >= data.length) return at === reply.written ? reply : { ...reply, written: at }
    if (!promised) return { ...reply, written: at }
    if (reply.written <= 0) return failure(Errno.EIO)
  }
}

/**
 * Sends acknowledged data, which may be empty, and the attributes that must follow it. These are set
 * even if the write fails, as they would have been without the delay. Returns the first error.
 */
export async function deliverWithAttributes(
  below: Below,
  ctx: Ctx,
  args: FopArgs['writev'],
  change: AttributeChange,
): Promise<Reply<'writev'>> {
  const { fd, data, offset } = args
  const setattr = { ctx: change.ctx, args: { fd, stat: change.stat, valid: change.valid } }
  let written = early(0)
  if (data.length > 0) {
    const answer = await below.compound(ctx, { steps: stepsOf({ write: { ctx, args }, setattr }) })
    const replies = (answer.ok ? answer.replies : [answer]) as [Reply<'writev'>, Reply<'fsetattr'>?]
    const [first, changed] = replies
    if (first.ok && first.written >= data.length) return changed?.ok === false ? changed : first
    if (!first.ok) written = first
    else {
      const rest = { ...args, data: data.subarray(first.written), offset: offset + first.written }
      written = await deliver(below, ctx, rest, () => true)
    }
  }
  const changed = await below.fsetattr(setattr.ctx, setattr.args)
  return written.ok && !changed.ok ? changed : written
}
