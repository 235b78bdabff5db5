/**
 * Process and thread settings: file system credentials, thread name, sessions, namespaces and the
 * open file limit. Credentials are set for the calling thread alone, by raw system calls, because
 * the C library would change all threads.
 */

import { native, outcome } from './ffi.ts'
import { text } from './text.ts'

const syscall2 = native('long syscall(long, long, void *)')
const setfsuidCall = native('int setfsuid(uint)')
const setfsgidCall = native('int setfsgid(uint)')
const prctlCall = native(
  'int prctl(int, unsigned long, unsigned long, unsigned long, unsigned long)',
)
const prctlTextCall = native('int prctl(int, str, unsigned long, unsigned long, unsigned long)')
const unshareCall = native('int unshare(int)')
const setnsCall = native('int setns(int, int)')
const getuidCall = native('uint geteuid()')
const setsidCall = native('int setsid()')
const getrlimitCall = native('int getrlimit(int, void *)')
const setrlimitCall = native('int setrlimit(int, void *)')

const RLIMIT_NOFILE = 7

/** SYS_setgroups by architecture (asm/unistd.h). */
const SYS_SETGROUPS = process.arch === 'x64' ? 116 : 159

/** Sets the identity for file access and returns the one before. Needs root to take effect. */
export function setfsuid(uid: number): number {
  return setfsuidCall(uid)
}

export function setfsgid(gid: number): number {
  return setfsgidCall(gid)
}

/** Sets the supplementary groups of this thread. 0 or −errno. */
export function setgroups(groups: readonly number[]): number {
  const list = Buffer.alloc(Math.max(4, groups.length * 4))
  groups.forEach((gid, i) => list.writeUInt32LE(gid, i * 4))
  return outcome(syscall2(SYS_SETGROUPS, groups.length, list))
}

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

/** prctl with numbers, such as PR_SET_PDEATHSIG. */
export function prctl(operation: number, value: number): number {
  return outcome(prctlCall(operation, value, 0, 0, 0))
}

/** Names the calling thread in ps and top; 15 bytes are kept. */
export function setThreadName(name: string): number {
  return outcome(prctlTextCall(15, text(name), 0, 0, 0))
}

/** `flags`: CLONE_*. */
export function unshare(flags: number): number {
  return outcome(unshareCall(flags))
}

export function setns(fd: number, flags: number): number {
  return outcome(setnsCall(fd, flags))
}
