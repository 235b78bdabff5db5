/** Streams over files: they open when they are first used, and close at their end. */

import type { EventEmitter } from 'node:events'
import { addAbortSignal, finished, Readable, Writable } from 'node:stream'
import { boolean, integer, invalidValue, optionsOf, outOfRange } from './arguments.ts'
import type { PathLike } from './path-walk.ts'

/** The part of `FileHandle` that streams use. */
export interface StreamedFile extends Pick<EventEmitter, 'once' | 'off'> {
  /** −1 once the file is closed. */
  readonly fd: number
  read<T extends Uint8Array>(options: {
    buffer: T
    position?: number | null
  }): Promise<{ bytesRead: number; buffer: T }>
  write(
    data: Buffer,
    offset: number,
    length: number,
    position: number | null,
  ): Promise<{ bytesWritten: number }>
  sync(): Promise<void>
  close(): Promise<void>
}

export interface ReadStreamOptions {
  readonly encoding?: BufferEncoding
  /** First byte; the handle's position when absent. */
  readonly start?: number
  /** Last byte, inclusive. */
  readonly end?: number
  readonly highWaterMark?: number
  /** Closes the file at the end, which is the default. */
  readonly autoClose?: boolean
  readonly signal?: AbortSignal
}

export interface WriteStreamOptions {
  readonly encoding?: BufferEncoding
  readonly start?: number
  readonly highWaterMark?: number
  readonly autoClose?: boolean
  readonly signal?: AbortSignal
  /** Calls fsync before the stream finishes. */
  readonly flush?: boolean
}

/** Validates options before the file is opened. */
export function readStreamOptions<T extends ReadStreamOptions>(given: T | string | undefined): T {
  const options = streamOptions(given)
  const { start = 0, end = Infinity } = options
  if (end !== Infinity) integer('end', end, 0)
  if (start > end) throw outOfRange('start', `<= "end" (here: ${end})`, start)
  return options
}

/** Validates options before the file is opened, and perhaps emptied. */
export function writeStreamOptions<T extends WriteStreamOptions>(given: T | string | undefined): T {
  const options = streamOptions(given)
  boolean('options.flush', options.flush ?? false)
  return options
}

function streamOptions<T extends ReadStreamOptions>(given: T | string | undefined): T {
  const options = optionsOf(given) as T
  if (options.start !== undefined) integer('start', options.start, 0)
  const mark = options.highWaterMark ?? 0
  if (!Number.isInteger(mark) || mark < 0)
    throw invalidValue('options.highWaterMark', 'is invalid', mark)
  return options
}

/** Default read size. It is large to amortize the round trip. */
const READ_BYTES = 256 * 1024
/** Default number of bytes that a write stream buffers. */
const WRITE_BYTES = 1024 * 1024

/** The event of a write stream that has ended and written all its data. */
const WRITTEN = Symbol('written')

/** A stream of an open file's bytes. */
export class ReadStream extends Readable {
  bytesRead = 0
  /** Undefined for the stream of a FileHandle. */
  readonly path: PathLike | undefined
  /** True until the file is open. */
  pending = true
  readonly #opening: Promise<StreamedFile>
  #autoClose: boolean
  #position: number | undefined
  #left: number

  constructor(opening: Promise<StreamedFile>, options: ReadStreamOptions, path?: PathLike) {
    const { start, end = Infinity, highWaterMark = READ_BYTES, autoClose = true } = options
    super({
      highWaterMark,
      ...(options.encoding === undefined ? {} : { encoding: options.encoding }),
    })
    this.path = path
    this.#opening = opening
    this.#autoClose = autoClose
    this.#position = start
    this.#left = end - (start ?? 0) + 1
    onHandleClose(this, opening, () => this.destroy())
    // In `super`, an aborted signal would call `_destroy` before the fields exist.
    if (options.signal) addAbortSignal(options.signal, this)
  }

  /** Stops reading and closes the file, even without `autoClose`. */
  close(callback?: Done): void {
    this.#autoClose = true
    this.destroy()
    closeAfter(this, this.#opening, callback)
  }

  override _construct(done: Done): void {
    opened(this, this.#opening, done)
  }

  override _read(size: number): void {
    const length = Math.min(size, this.#left)
    if (length <= 0) {
      this.push(null)
      return
    }
    this.#opening
      .then(handle =>
        handle.read({ buffer: Buffer.allocUnsafe(length), position: this.#position ?? null }),
      )
      .then(
        ({ bytesRead, buffer }) => {
          if (this.#position !== undefined) this.#position += bytesRead
          this.#left -= bytesRead
          this.bytesRead += bytesRead
          this.push(bytesRead === 0 ? null : buffer.subarray(0, bytesRead))
        },
        (error: Error) => this.destroy(error),
      )
  }

  override _destroy(error: Error | null, done: Done): void {
    closed(this.#opening, this.#autoClose, error, done)
  }
}

/** A stream that writes into an open file. */
export class WriteStream extends Writable {
  /** Bytes acknowledged by the volume. */
  bytesWritten = 0
  /** Undefined for the stream of a FileHandle. */
  readonly path: PathLike | undefined
  /** True until the file is open. */
  pending = true
  readonly #opening: Promise<StreamedFile>
  #autoClose: boolean
  readonly #flush: boolean
  #position: number | undefined

  constructor(opening: Promise<StreamedFile>, options: WriteStreamOptions, path?: PathLike) {
    const { highWaterMark = WRITE_BYTES, autoClose = true } = options
    super({
      highWaterMark,
      ...(options.encoding === undefined ? {} : { defaultEncoding: options.encoding }),
    })
    this.path = path
    this.#opening = opening
    this.#autoClose = autoClose
    this.#flush = options.flush === true
    this.#position = options.start
    onHandleClose(this, opening, () => this.#end())
    if (options.signal) addAbortSignal(options.signal, this)
  }

  /** Writes the buffered data and closes the file, even without `autoClose`. */
  close(callback?: Done): void {
    this.#autoClose = true
    this.#end()
    closeAfter(this, this.#opening, callback)
  }

  #end(): void {
    if (!this.writableEnded && !this.destroyed) this.end()
  }

  override _construct(done: Done): void {
    opened(this, this.#opening, done)
  }

  override _write(chunk: Buffer, _encoding: BufferEncoding, done: Done): void {
    this.#put([chunk]).then(() => done(), done)
  }

  override _writev(chunks: readonly { readonly chunk: Buffer }[], done: Done): void {
    this.#put(chunks.map(({ chunk }) => chunk)).then(() => done(), done)
  }

  override _final(done: Done): void {
    this.emit(WRITTEN)
    this.#finish().then(() => done(), done)
  }

  /** The last writes may fail only at close, so the stream finishes after it. */
  async #finish(): Promise<void> {
    const handle = await this.#opening
    if (this.#flush) await handle.sync()
    if (this.#autoClose) await handle.close()
  }

  override _destroy(error: Error | null, done: Done): void {
    closed(this.#opening, this.#autoClose, error, done)
  }

  async #put(pieces: readonly Buffer[]): Promise<void> {
    const handle = await this.#opening
    const data = pieces.length === 1 ? (pieces[0] as Buffer) : Buffer.concat(pieces)
    for (let done = 0; done < data.length;) {
      const left = data.length - done
      const { bytesWritten } = await handle.write(data, done, left, this.#position ?? null)
      done += bytesWritten
      this.bytesWritten += bytesWritten
      if (this.#position !== undefined) this.#position += bytesWritten
    }
  }
}

/** Ends the stream and waits until its buffered data is written or it has failed. */
export async function endWrites(stream: WriteStream): Promise<void> {
  if (stream.destroyed || stream.errored !== null || stream.writableLength === 0) return
  await new Promise<void>(resolve => {
    // `finish` would deadlock: the stream emits it only after the handle is closed.
    stream.once(WRITTEN, resolve).once('close', resolve)
    if (!stream.writableEnded) stream.end()
  })
}

type Done = (error?: Error | null) => void

/** Closes the file once the stream has ended. A stream without `autoClose` may have ended long ago. */
function closeAfter(
  stream: ReadStream | WriteStream,
  opening: Promise<StreamedFile>,
  callback: Done = () => {},
): void {
  finished(stream, error =>
    closed(opening, true, error ?? null, problem => callback(problem ?? undefined)),
  )
}

/** Runs `stop` if the handle is closed before the stream. */
function onHandleClose(
  stream: ReadStream | WriteStream,
  opening: Promise<StreamedFile>,
  stop: () => void,
): void {
  opening.then(
    handle => {
      handle.once('close', stop)
      stream.once('close', () => handle.off('close', stop))
    },
    () => undefined, // `opened` reports the failure
  )
}

/** Emits `open` and `ready` as streams of node:fs do. */
function opened(
  stream: ReadStream | WriteStream,
  opening: Promise<StreamedFile>,
  done: Done,
): void {
  opening.then(handle => {
    stream.pending = false
    done()
    stream.emit('open', handle.fd)
    stream.emit('ready')
  }, done)
}

function closed(
  opening: Promise<StreamedFile>,
  autoClose: boolean,
  error: Error | null,
  done: Done,
): void {
  opening
    .then(handle => (autoClose && handle.fd !== -1 ? handle.close() : undefined))
    .then(
      () => done(error),
      (problem: Error) => done(error ?? problem),
    )
}
