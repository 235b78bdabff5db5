/** Copies file data within one file system: by reflink where it has them, else in the kernel. */

import { Errno, extentsOf, failure, type Range, type Seeker } from '@ashlar/core'
import * as sys from '@ashlar/sys'
import type { Throttle } from '../../throttle.ts'
import { must } from '../disk.ts'
import { seekIn } from '../posix/allocate.ts'
import { PUNCH } from './destination.ts'

/** A reflink locks the source against the brick's writes, so one call must be short. */
export const STEP_BYTES = 4 * 1024 * 1024
/** A shorter range is not worth a search for preallocated blocks, which would be left out. */
const SHORT_BYTES = 1024 * 1024

export interface RangeCopy {
  readonly source: number
  readonly target: number
  /** Called before each step with its length. Throws to end the copy. */
  readonly step: (bytes: number) => void
  readonly throttle?: Throttle | undefined
  /** A writer is waiting. A reflink would first flush the source's dirty pages. */
  readonly urgent?: boolean
}

/** Holes stay holes. Preallocation is not copied, since it would take space for no data. */
export async function copyRange(copy: RangeCopy, [start, end]: Range): Promise<void> {
  const { source, target } = copy
  const stat = new sys.Stat()
  must(sys.fstat(source, stat), 'stat a file')
  const short = end - start <= SHORT_BYTES
  const file: Seeker = args =>
    short && args.xdata !== undefined ? failure(Errno.EOPNOTSUPP) : seekIn(source, args)
  const query = { files: [file], stat, start, end, maxBytes: STEP_BYTES } as const
  for await (const { kind, offset, length } of extentsOf(query)) {
    if (kind === 'reserved') return
    if (kind === 'hole') {
      const next = sys.lseek(target, offset, sys.SEEK_DATA)
      if (next !== -Errno.ENXIO && next < offset + length)
        must(await sys.fallocateAsync(target, PUNCH, offset, length), 'punch a hole')
      continue
    }
    await copy.throttle?.turn(length)
    copy.step(length)
    if (copy.urgent === true && short) await copyThroughMemory(copy, offset, offset + length)
    else await copyInKernel(copy, offset, offset + length)
  }
}

async function copyInKernel(copy: RangeCopy, start: number, end: number): Promise<void> {
  const { source, target } = copy
  for (let at = start; at < end;) {
    const range = { source, sourceOffset: at, target, targetOffset: at, length: end - at }
    const count = await sys.copyFileRangeAsync(range)
    // An error that is not about this system call occurs again.
    if (count < 0) return copyThroughMemory(copy, at, end)
    if (count === 0) return
    at += count
  }
}

async function copyThroughMemory(copy: RangeCopy, start: number, end: number): Promise<void> {
  const buffer = Buffer.allocUnsafe(end - start)
  const count = must<number>(await sys.preadFully(copy.source, buffer, start), 'read a file')
  for (let done = 0; done < count;) {
    const part = buffer.subarray(done, count)
    done += must<number>(await sys.pwriteAsync(copy.target, part, start + done), 'write a file')
  }
}
