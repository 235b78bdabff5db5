/** Open flags between the kernel, the graph (Linux x86 numbers, as on the wire) and back. */

import { type Fd, inPlace, OpenFlag } from '@ashlar/core'
import * as sys from '@ashlar/sys'
import { Fopen, Init, Init2 } from '../protocol/constants.ts'
import type { Node } from './nodes.ts'
import type { BridgeState } from './state.ts'

/** The flags that some architectures number differently. */
const PERMUTED = [
  [sys.O.DIRECT, OpenFlag.DIRECT],
  [sys.O.LARGEFILE, OpenFlag.LARGEFILE],
  [sys.O.DIRECTORY, OpenFlag.DIRECTORY],
  [sys.O.NOFOLLOW, OpenFlag.NOFOLLOW],
] as const
const PERMUTED_MASK = PERMUTED.reduce((mask, [, wire]) => mask | wire, 0)
const SAME_NUMBERS = PERMUTED.every(([own, wire]) => own === (wire as number))

/**
 * The flags for an open or create. With the write-back cache the kernel reads partial pages through
 * any writable file, so a cached write-only file is opened for reading too.
 */
export function graphOpenFlags(state: BridgeState, flags: number): number {
  const mapped = portable(flags)
  const writeOnly = (mapped & OpenFlag.ACCMODE) === OpenFlag.WRONLY
  if (!writeOnly || !cachesWrites(state) || isAppender(state, mapped)) return mapped
  return (mapped & ~OpenFlag.ACCMODE) | OpenFlag.RDWR
}

/**
 * The flags for a write. The kernel sends the file's current flags with each write(2), so they
 * override those of the open. Page cache write-back (mmap, write-back cache) is never an append.
 */
export function graphWriteFlags(
  state: BridgeState,
  fd: Fd,
  flags: number,
  writeBack: boolean,
): number {
  const mapped = portable(flags)
  if (((mapped | fd.flags) & OpenFlag.APPEND) === 0) return mapped
  if (writeBack || (mapped & OpenFlag.APPEND) === 0) return inPlace(mapped)
  // Dirty pages may extend the file beyond its size on the brick, and would overwrite an append.
  return cachesWrites(state) && hasCachedWriter(state, fd) ? inPlace(mapped) : mapped
}

function cachesWrites(state: BridgeState): boolean {
  const agreed = ((state.session?.flags ?? 0) & Init.WRITEBACK_CACHE) !== 0
  return agreed && state.options.directIoMode !== 'on'
}

/** A file that is also open for reading may be mapped, which direct I/O allows since Linux 6.6. */
function isAppender(state: BridgeState, flags: number): boolean {
  const access = flags & OpenFlag.ACCMODE
  if ((flags & OpenFlag.APPEND) === 0 || access === OpenFlag.RDONLY) return false
  const mappable = ((state.session?.flags2 ?? 0) & Init2.DIRECT_IO_ALLOW_MMAP) !== 0
  return access === OpenFlag.WRONLY || mappable
}

function hasCachedWriter(state: BridgeState, fd: Fd): boolean {
  for (const other of fd.inode.fds)
    if ((other.flags & OpenFlag.ACCMODE) !== OpenFlag.RDONLY && !isAppender(state, other.flags))
      return true
  return false
}

function portable(flags: number): number {
  if (SAME_NUMBERS) return flags
  let mapped = flags & ~PERMUTED_MASK
  for (const [own, wire] of PERMUTED) if ((flags & own) !== 0) mapped |= wire
  return mapped
}

/**
 * How the kernel shall treat a file that was just opened (`FOPEN_*`). All files open on one inode
 * go through the page cache, or none does: the first one decides. The exception is a file opened
 * to append: it bypasses the write-back cache, which would write at the kernel's stale size and
 * overwrite the appends of other clients.
 */
export function kernelOpenFlags(state: BridgeState, node: Node, fd: Fd): number {
  const { directIoMode, fopenKeepCache, autoInvalidation } = state.options
  if (node.opened <= 1) node.directIo = directIoMode === 'on'
  if (node.directIo) return Fopen.DIRECT_IO | Fopen.PARALLEL_DIRECT_WRITES
  if (cachesWrites(state) && isAppender(state, fd.flags)) return Fopen.DIRECT_IO
  const kernelDrops = autoInvalidation && ((state.session?.flags ?? 0) & Init.AUTO_INVAL_DATA) !== 0
  const keep = fopenKeepCache === 'on' || (fopenKeepCache === 'auto' && kernelDrops)
  const { pagesOutdated } = node.cache
  node.cache.pagesOutdated = false
  return keep && !pagesOutdated ? Fopen.KEEP_CACHE : 0
}
