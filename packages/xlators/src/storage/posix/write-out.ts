/**
 * WriteOut: starts writeback of a large file while it is being written sequentially. Otherwise the
 * kernel holds the data for seconds, and a final fsync waits for all of it. This guarantees
 * nothing: fsync still waits for the disk.
 */

/** Writeback starts only beyond this size: smaller files are often rewritten or deleted soon. */
const KEPT_BYTES = 32 * 1024 * 1024
const STEP_BYTES = 16 * 1024 * 1024

/** A run of sequential writes through one descriptor. */
export interface WriteStream {
  start: number
  end: number
  /** Writeback has been started for everything before this offset. */
  given: number
}

/** Starts the kernel's writeback of a range. */
type StartWriteback = (fd: number, offset: number, length: number) => Promise<unknown>

export class WriteOut {
  readonly #startWriteback: StartWriteback
  /** One writeback call at a time for all files: on a slow disk it blocks a worker thread. */
  #writingBack = false

  constructor(give: StartWriteback) {
    this.#startWriteback = give
  }

  /** `length` bytes were written at `offset`. */
  follow(fd: number, stream: WriteStream, offset: number, length: number): void {
    if (offset !== stream.end) stream.start = stream.given = offset
    stream.end = offset + length
    const ready = stream.end - stream.given
    if (this.#writingBack || stream.end - stream.start < KEPT_BYTES || ready < STEP_BYTES) return
    this.#writingBack = true
    // The descriptor may be closed meanwhile. If its number is reused, that file is written back,
    // which is harmless.
    void this.#startWriteback(fd, stream.given, ready).finally(() => {
      this.#writingBack = false
    })
    stream.given = stream.end
  }
}
