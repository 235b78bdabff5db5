/** FileReader: reads a file of the brick in the background, and yields to clients. */

import { Errno, type Gfid } from '@ashlar/core'
import * as sys from '@ashlar/sys'
import type { Throttle } from '../throttle.ts'
import { isMissing, isUnreadable, must, statOf, withAccess } from './disk.ts'
import { isRegular } from './posix/brick.ts'
import type { Tree } from './posix/tree.ts'

export const CHUNK_BYTES = 512 * 1024
/** O_DIRECT needs addresses, offsets and lengths that are multiples of the disk's block size. */
export const ALIGN_BYTES = 4096
const IDLE_BUFFERS_MAX = 16

/** A tree that a running brick serves has its throttle. */
type Source = Tree & { readonly throttle?: Throttle }

const idleBuffers: Buffer[] = []

export class FileReader {
  readonly fd: number
  readonly stat = new sys.Stat()
  readonly #brick: Source

  /**
   * Undefined unless the gfid is a regular file. `direct` reads the disk, whose damage the page
   * cache would hide, wherever the file system can do that.
   */
  static open(brick: Source, gfid: Gfid, direct: boolean): FileReader | undefined {
    const path = brick.handles.currentPath(gfid)
    if (!isRegular(statOf(sys.AT_FDCWD, path)?.mode ?? 0)) return undefined
    const open = (more: number): number =>
      withAccess(brick, path, () =>
        sys.openat(sys.AT_FDCWD, path, sys.O.RDONLY | sys.O.NOFOLLOW | sys.O.CLOEXEC | more),
      )
    let fd = open(direct ? sys.O.DIRECT : 0)
    if (fd === -Errno.EINVAL) fd = open(0)
    return isMissing(fd) ? undefined : new FileReader(brick, must(fd, `open ${path}`))
  }

  private constructor(brick: Source, fd: number) {
    this.#brick = brick
    this.fd = fd
    const result = sys.fstat(fd, this.stat)
    if (result < 0) sys.close(fd)
    must(result, 'stat a file')
  }

  /**
   * Passes the range to `consume` in chunks, until that returns false. `start` must be a multiple
   * of 4096. Returns false if the disk cannot read the range; throws after any other error.
   */
  async read(start: number, end: number, consume: (chunk: Buffer) => boolean): Promise<boolean> {
    const last = Math.min(end, this.stat.size)
    const buffers: Buffer[] = []
    const fetch = async (offset: number): Promise<Buffer | number> => {
      const slot = ((offset - start) / CHUNK_BYTES) % 2
      const buffer = (buffers[slot] ??=
        idleBuffers.pop() ?? sys.alignedBuffer(CHUNK_BYTES, ALIGN_BYTES))
      const length = Math.min(CHUNK_BYTES, last - offset)
      await this.#brick.throttle?.turn(length)
      const aligned = buffer.subarray(0, Math.ceil(length / ALIGN_BYTES) * ALIGN_BYTES)
      const count = await sys.preadAsync(this.fd, aligned, offset)
      return count < 0 ? count : buffer.subarray(0, Math.min(count, length))
    }
    let next = start < last ? fetch(start) : undefined
    try {
      for (let offset = start + CHUNK_BYTES; next !== undefined; offset += CHUNK_BYTES) {
        const chunk = await next
        if (isUnreadable(chunk)) return false
        next = offset < last ? fetch(offset) : undefined
        if (!consume(must(chunk, 'read a file'))) break
      }
      return true
    } finally {
      await next
      idleBuffers.push(...buffers.slice(0, IDLE_BUFFERS_MAX - idleBuffers.length))
    }
  }

  /** Drops the file from the page cache, so that a heal compares what the disk holds. */
  evict(): void {
    sys.dropCachedPages(this.fd)
  }

  [Symbol.dispose](): void {
    sys.close(this.fd)
  }
}
