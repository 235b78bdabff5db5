/**
 * A thread that waits for a FUSE request cannot exit before the reply, not even for SIGKILL. Facts:
 * fs/fuse/dev.c (`request_wait_answer`), proc_pid_status(5).
 */

import { readFileSync } from 'node:fs'
import { constants } from 'node:os'

const ENDING = (['SIGHUP', 'SIGINT', 'SIGQUIT', 'SIGKILL', 'SIGTERM'] as const).reduce(
  (mask, name) => mask | (1n << BigInt(constants.signals[name] - 1)),
  0n,
)

/** True if a pending signal will end the thread. One that the program handles must not fail its call. */
export function isKilled(pid: number): boolean {
  let status: string
  try {
    status = readFileSync(`/proc/${pid}/status`, 'latin1')
  } catch {
    // The kernel itself, or a process that has exited.
    return false
  }
  const mask = (name: string): bigint =>
    BigInt(`0x${new RegExp(`^${name}:\\s*([0-9a-f]+)$`, 'm').exec(status)?.[1] ?? '0'}`)
  const harmless = mask('SigBlk') | mask('SigIgn') | mask('SigCgt')
  return ((mask('SigPnd') | mask('ShdPnd')) & ENDING & ~harmless) !== 0n
}
