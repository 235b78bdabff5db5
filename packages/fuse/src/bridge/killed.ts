/**
 * A thread that waits for a FUSE request cannot exit before the reply, not even for SIGKILL. FUSE_INTERRUPT
 * does not help: it comes once, for any signal, and never for a write that was acknowledged already. Facts:
 * fs/fuse/dev.c (`request_wait_answer`), proc_pid_status(5), signal(7).
 */

import { readFileSync } from 'node:fs'
import { constants } from 'node:os'

/** By default these are ignored, or only stop the process. */
const NOT_ENDING = (
  ['SIGCHLD', 'SIGCONT', 'SIGSTOP', 'SIGTSTP', 'SIGTTIN', 'SIGTTOU', 'SIGURG', 'SIGWINCH'] as const
).reduce((mask, name) => mask | (1n << BigInt(constants.signals[name] - 1)), 0n)

/**
 * True if a pending signal will end the thread. One that the program handles must not fail its call.
 * Undefined if the thread has exited, or is the kernel itself.
 */
export function isKilled(pid: number): boolean | undefined {
  let status: string
  try {
    status = readFileSync(`/proc/${pid}/status`, 'latin1')
  } catch {
    return undefined
  }
  const mask = (name: string): bigint =>
    BigInt(`0x${new RegExp(`^${name}:\\s*([0-9a-f]+)$`, 'm').exec(status)?.[1] ?? '0'}`)
  const harmless = NOT_ENDING | mask('SigBlk') | mask('SigIgn') | mask('SigCgt')
  return ((mask('SigPnd') | mask('ShdPnd')) & ~harmless) !== 0n
}
