/** This process: its effective uid, its session, its open file limit, its reads and its event loop. */

import { resourceUsage } from 'node:process'
import { setImmediate } from 'node:timers/promises'
import { native, outcome } from './ffi.ts'

const getuidCall = native('uint geteuid()')
const setsidCall = native('int setsid()')
const getrlimitCall = native('int getrlimit(int, void *)')
const setrlimitCall = native('int setrlimit(int, void *)')

const RLIMIT_NOFILE = 7

export function geteuid(): number {
  return getuidCall()
}

/** Starts a new session and process group. Its id, or −EPERM for a process group leader. */
export function setsid(): number {
  return outcome(setsidCall())
}

/** Descriptors that this process may have open. */
export function openFilesMax(): number {
  const limits = Buffer.alloc(16)
  getrlimitCall(RLIMIT_NOFILE, limits)
  return Number(limits.readBigUInt64LE(0))
}

/** Raises the open file limit to `wanted`, or as far as permitted. Returns the new limit. */
export function raiseOpenFilesMax(wanted: number): number {
  const limits = Buffer.alloc(16)
  getrlimitCall(RLIMIT_NOFILE, limits)
  const most = limits.readBigUInt64LE(8)
  // Only root can raise the hard limit, and not in every container.
  for (const next of [BigInt(wanted), most]) {
    if (next <= limits.readBigUInt64LE(0)) break
    const asked = Buffer.alloc(16)
    asked.writeBigUInt64LE(next, 0)
    asked.writeBigUInt64LE(next > most ? next : most, 8)
    if (setrlimitCall(RLIMIT_NOFILE, asked) === 0) break
  }
  return openFilesMax()
}

/** Blocks that this process has read from disks, as opposed to the page cache. */
export function blocksRead(): number {
  return resourceUsage().fsRead
}

/** Resolves after the event loop has handled the pending I/O. A long scan awaits it between its steps. */
export function nextTurn(): Promise<void> {
  return setImmediate()
}
