/** FileMedium: the storage of a brick's undo log. */

import { createHash } from 'node:crypto'
import { type Failure, failure } from '@ashlar/core'
import * as sys from '@ashlar/sys'

/**
 * GlusterFS and earlier releases empty this directory when they start a brick. They change fragments
 * without logging, so the records would be wrong afterwards.
 */
export const UNDO_LOG_DIRECTORY = '.glusterfs/unlink'
export const UNDO_LOG_NAME = 'undo-log'

/** A full disk must still allow the truncation that frees space, which rewrites a stripe. */
const PREALLOCATED_BYTES = 1024 * 1024
const BOOT_DIGITS = 32

/** The part of `Custody` that is needed here. It also notices a disk that was mounted again. */
export interface CacheLosses {
  readonly lastStop: string
  readonly lastLoss: string
}

function failed(result: number): Failure | undefined {
  return result < 0 ? failure(-result) : undefined
}

export class FileMedium {
  /** Differs after the brick has lost its page cache. At most 36 ASCII characters. */
  readonly boot: string
  readonly #hasJustLost: boolean
  readonly #directory: string
  /** Negative until the file exists. */
  #fd: number
  #entrySynced = false

  /** `custody`: of the running brick. The log of a copy is marked as flushed, and needs none. */
  constructor(root: string, custody?: CacheLosses) {
    const cache = `${sys.bootId()} ${custody?.lastLoss ?? ''}`
    this.boot = createHash('sha256').update(cache).digest('hex').slice(0, BOOT_DIGITS)
    this.#hasJustLost = custody?.lastStop === 'power-failure'
    this.#directory = `${root}/${UNDO_LOG_DIRECTORY}`
    this.#fd = this.#open(0)
  }

  /** True if the page cache has survived since a log was marked with `boot`. */
  hasCacheOf(boot: string): boolean {
    // Ashlar 0.4.0 stored the boot id alone.
    return boot === this.boot || (boot === sys.bootId() && !this.#hasJustLost)
  }

  /** Fewer bytes at the end, and none if the log does not exist. */
  read(offset: number, length: number): Buffer | Failure {
    if (this.#fd < 0) return Buffer.alloc(0)
    const bytes = Buffer.allocUnsafe(length)
    let done = 0
    while (done < length) {
      const read = sys.pread(this.#fd, bytes.subarray(done), offset + done)
      if (read < 0) return failure(-read)
      if (read === 0) break
      done += read
    }
    return bytes.subarray(0, done)
  }

  write(offset: number, parts: readonly Buffer[]): Failure | undefined {
    if (this.#fd < 0) this.#create()
    if (this.#fd < 0) return failure(-this.#fd)
    let at = offset
    for (const part of parts) {
      for (let done = 0; done < part.length;) {
        const written = sys.pwrite(this.#fd, done === 0 ? part : part.subarray(done), at)
        if (written < 0) return failure(-written)
        done += written
        at += written
      }
    }
    return undefined
  }

  truncate(bytes: number): Failure | undefined {
    return this.#fd < 0 ? undefined : failed(sys.ftruncate(this.#fd, bytes))
  }

  async sync(): Promise<Failure | undefined> {
    if (this.#fd < 0) return undefined
    return failed(
      (await sys.fdatasyncAsync(this.#fd)) || (this.#entrySynced ? 0 : await this.#syncEntry()),
    )
  }

  /** Makes the log and all fragments durable. */
  async syncBrick(): Promise<Failure | undefined> {
    return this.#fd < 0 ? undefined : failed(await sys.syncfsAsync(this.#fd))
  }

  close(): void {
    if (this.#fd >= 0) sys.close(this.#fd)
    this.#fd = -1
  }

  #open(flags: number): number {
    const path = `${this.#directory}/${UNDO_LOG_NAME}`
    const always = sys.O.RDWR | sys.O.NOFOLLOW | sys.O.CLOEXEC
    return sys.openat(sys.AT_FDCWD, path, always | flags, 0o600)
  }

  #create(): void {
    this.#fd = this.#open(sys.O.CREAT)
    if (this.#fd < 0) return
    // Optional: not every file system can preallocate.
    sys.fallocate(this.#fd, 0, 0, PREALLOCATED_BYTES)
  }

  async #syncEntry(): Promise<number> {
    const directory = sys.openat(sys.AT_FDCWD, this.#directory, sys.O.RDONLY | sys.O.CLOEXEC)
    if (directory < 0) return directory
    const result = await sys.fsyncAsync(directory)
    sys.close(directory)
    this.#entrySynced = result === 0
    return result
  }
}
