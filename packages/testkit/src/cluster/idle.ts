/** Detects from /proc that processes have stopped working, however busy the machine is. */

import { readdirSync, readFileSync } from 'node:fs'

/**
 * Returns undefined if a thread of the processes or of their descendants is in one of `busyStates`
 * (`R`: runnable, `D`: uninterruptible sleep). Otherwise returns a text that changes whenever one of
 * them runs. A scan is not atomic: only two equal results show that all threads slept at one time.
 */
export function idleStamp(pids: readonly number[], busyStates: string): string | undefined {
  let stamp = ''
  const queue = [...pids]
  try {
    for (const pid of queue) {
      for (const thread of readdirSync(`/proc/${pid}/task`)) {
        const status = readFileSync(`/proc/${pid}/task/${thread}/status`, 'latin1')
        if (busyStates.includes(/^State:\s+(\S)/m.exec(status)?.[1] ?? '?')) return undefined
        stamp += thread + status.slice(status.indexOf('\nvoluntary_ctxt_switches'))
      }
      const children = readFileSync(`/proc/${pid}/task/${pid}/children`, 'latin1')
      queue.push(...children.split(' ').filter(Boolean).map(Number))
    }
  } catch {
    // A thread has exited during the scan.
    return undefined
  }
  return stamp
}
