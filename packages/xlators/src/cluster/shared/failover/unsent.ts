/** Marks the failure of a change that was sent to no brick, for example while it waited for a lock. */

import type { Failure } from '@ashlar/core'

const marked = new WeakSet<object>()

/** Returns a copy, because failures can be shared. The change may then be repeated, even if it is not idempotent. */
export function unsent(failed: Failure): Failure {
  const copy = { ...failed }
  marked.add(copy)
  return copy
}

export function wasUnsent(reply: object): boolean {
  return marked.has(reply)
}
