/**
 * Entry leases between Ashlar clients and bricks. While a client holds the lease on a directory, no
 * other client can create an entry in it until the lease is returned or expires. A client that has
 * listed the directory under the lease can therefore serve negative lookups.
 *
 *   client ─ opendir with NAMES_LEASE ─▶ brick     the reply's NAMES_LEASE is the lease id
 *   client ◀─ names-recall (id) ─────── brick      another client is about to create an entry
 *   client ─ ipc IPC_NAMES_RETURNED ──▶ brick      the lease is no longer in use
 *
 * GlusterFS bricks ignore the key and grant nothing; GlusterFS clients never send it.
 */

import { confined, extensionKey } from '../base/extension-keys.ts'
import type { Reply } from '../fops/fops.ts'

/** xdata key: requests a lease, or carries the lease id in a reply or callback. */
export const NAMES_LEASE = extensionKey(
  'names-lease',
  confined("one child's lease can cause a false ENOENT"),
)
/**
 * Lease duration. The brick counts from the grant and the client from its request, so the lease
 * expires on the client first.
 */
export const NAMES_LEASE_MS = 2000
/** The ipc op that returns a lease. */
export const IPC_NAMES_RETURNED = 0x4153

/**
 * Combines the leases of several bricks into one id, which stays the same while none of them is
 * broken. Undefined if any brick granted none.
 */
export function jointNamesLease(
  replies: readonly (Reply<'opendir'> | undefined)[],
): string | undefined {
  const leases = replies.map(reply => (reply?.ok === true ? leaseOf(reply) : undefined))
  return leases.every(lease => lease !== undefined) ? leases.join(' ') : undefined
}

/** The lease in a reply. */
export function leaseOf(reply: Reply<'opendir'> & { readonly ok: true }): string | undefined {
  return reply.xdata?.getString(NAMES_LEASE)
}
