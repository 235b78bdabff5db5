/** Statistics and tuning of the C library's allocator. */

import { nativeIfPresent, nativeSizes } from './ffi.ts'

/** GNU C library alone; others have no such settings. */
const malloptCall = nativeIfPresent('int mallopt(int, int)')
const trimCall = nativeIfPresent('int malloc_trim(size_t)')

/** Parameters of mallopt(3). */
const M_TRIM_THRESHOLD = -1
const M_MMAP_THRESHOLD = -3
/** The largest allowed threshold (DEFAULT_MMAP_THRESHOLD_MAX on 64 bits). */
const MMAP_BYTES_MAX = 32 * 1024 * 1024

/**
 * Makes malloc retain up to `bytes` of freed memory. Otherwise every 1 MiB buffer is mapped and
 * faulted in again, which took 80 % of a brick's CPU time when reading a large file.
 */
export function keepFreedMemory(bytes: number): void {
  if (malloptCall === undefined) return
  malloptCall(M_MMAP_THRESHOLD, MMAP_BYTES_MAX)
  malloptCall(M_TRIM_THRESHOLD, bytes)
}

/** Returns to the kernel the freed memory that malloc has retained. */
export function releaseFreedMemory(): void {
  trimCall?.(0)
}

/** Members of mallinfo2(3), in their order. */
const MALLINFO_MEMBERS = [
  'arena',
  'ordblks',
  'smblks',
  'hblks',
  'hblkhd',
  'usmblks',
  'fsmblks',
  'uordblks',
  'fordblks',
  'keepcost',
] as const

/** Bytes and blocks of the C library's allocator, as mallinfo2(3) names them. */
export type AllocatorStatistics = Readonly<Record<(typeof MALLINFO_MEMBERS)[number], number>>

/** GNU C library 2.33 and later. */
const mallinfoCall = nativeSizes('mallinfo2', MALLINFO_MEMBERS)

/**
 * The process's malloc statistics, which cover native code and buffers but not the JavaScript heap.
 * Undefined if the C library lacks mallinfo2.
 */
export function allocatorStatistics(): AllocatorStatistics | undefined {
  const told = mallinfoCall?.()
  if (told === undefined) return undefined
  return Object.fromEntries(
    MALLINFO_MEMBERS.map(member => [member, Number(told[member])]),
  ) as AllocatorStatistics
}
