/**
 * A stale replica never overrules a good one's refusal. A brick can forbid a change because of a
 * file's metadata. A replica that has missed that metadata accepts the change, and self-heal could
 * copy it to the others.
 */

import { Errno, type Failure } from '@ashlar/core'

export function isRefusal(reply: { readonly ok: true } | Failure): boolean {
  return !reply.ok && reply.errno === Errno.EROFS
}
