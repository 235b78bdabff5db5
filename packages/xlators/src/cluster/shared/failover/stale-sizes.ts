/**
 * A change can succeed on stale replicas alone, if the one with the file's current data fails meanwhile.
 * Their size must not reach a cache, because the kernel sends no read beyond it.
 */

import { type Ctx, type FopName, type Iatt, isGone } from '@ashlar/core'
import { NO_QUORUM } from '../replies.ts'
import type { AnyFop, AnyReply, Args } from './repetition.ts'

/** The fops that return a file's size, and need no replica with its data. */
export const SIZED_CHANGES: readonly FopName[] = ['setattr', 'fsetattr', 'fsync', 'link', 'rename']

/** A set adds the attributes whose size is that of a stale replica. */
export const staleSizes = new WeakSet<Iatt>()

/** `stat` waits for an absent brick. If it fails all the same, so does the call, like one whose reply was lost. */
export function withCurrentSize(call: AnyFop, stat: AnyFop): AnyFop {
  return async (ctx: Ctx, args: Args): Promise<AnyReply> => {
    const reply = await call(ctx, args)
    const stale = reply.ok ? (reply.poststat ?? reply.stat) : undefined
    if (!reply.ok || stale === undefined || !staleSizes.has(stale)) return reply
    if (ctx.entryOnly !== undefined) {
      ctx.entryOnly.isProvisional = true
      return reply
    }
    const current = await stat(ctx, args)
    if (!current.ok && !isGone(current)) return NO_QUORUM
    // Another client has deleted the file. Only an open one can still be read with the wrong size.
    if (!current.ok) return args.fd === undefined ? reply : current
    const { size, blocks } = current.stat as Iatt
    Object.assign(stale, { size, blocks })
    return reply
  }
}
