/** Memory that outlives a process for as long as another one has its descriptor. */

import { memoryAt, native, outcome } from './ffi.ts'

const memfdCreateCall = native('int memfd_create(const char *, unsigned int)')
const mmapCall = native('long mmap(void *, size_t, int, int, int, long)')

const MFD_CLOEXEC = 1
const PROT_READ_WRITE = 3
const MAP_SHARED = 1

/** An empty file in memory. `name` appears in /proc/PID/fd. */
export function memfdCreate(name: string): number {
  return outcome(memfdCreateCall(name, MFD_CLOEXEC))
}

/** Maps the start of a file for the life of the process, or returns −errno. */
export function mapShared(fd: number, bytes: number): Buffer | number {
  const address = outcome(mmapCall(null, bytes, PROT_READ_WRITE, MAP_SHARED, fd, 0))
  return address < 0 ? address : memoryAt(BigInt(address), bytes)
}
