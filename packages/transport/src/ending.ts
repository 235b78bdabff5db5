/** Why a connection has ended, from the reason that its stream gives. */

export const CLOSED_BY_PEER = 'the peer closed the connection'

/** `closed-here`: by this process, or for a reason that says nothing of the peer. */
export type Ending = 'closed-by-peer' | 'reset' | 'timed-out' | 'closed-here'

export function endingOf(reason: string): Ending {
  if (reason === CLOSED_BY_PEER) return 'closed-by-peer'
  if (/\b(ECONNRESET|EPIPE)\b/.test(reason)) return 'reset'
  // At the timeout, Linux reports the last ICMP error if there was one.
  return /\bE(TIMEDOUT|HOSTUNREACH|NETUNREACH|HOSTDOWN)\b/.test(reason)
    ? 'timed-out'
    : 'closed-here'
}
