/** Local kernel locks and file flags: flock(2) and fcntl(2). */

import { native, outcome, outcomeLater } from './ffi.ts'

const fcntlLongCall = native('int fcntl(int, int, long)')
const flockCall = native('int flock(int, int)')

/** fcntl with a plain number: F_GETFL, F_SETFL. */
export function fcntl(fd: number, command: number, value = 0): number {
  return outcome(fcntlLongCall(fd, command, value))
}

/** `operation`: LOCK_*; give LOCK_NB, or use the other form. */
export function flock(fd: number, operation: number): number {
  return outcome(flockCall(fd, operation))
}

export function flockAsync(fd: number, operation: number): Promise<number> {
  return outcomeLater(flockCall, fd, operation)
}
