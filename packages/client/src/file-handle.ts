/** FileHandle: an open file with the interface of node:fs/promises' FileHandle. */

import { EventEmitter } from 'node:events'
import { createInterface, type Interface } from 'node:readline'
import type { ReadableStream } from 'node:stream/web'
import {
  Errno,
  type Failure,
  failure,
  type Fd,
  type Graph,
  Iatt,
  type Reply,
  SetAttr,
} from '@ashlar/core'
import {
  type Data,
  type EncodingOption,
  isData,
  pieceBytes,
  toBytes,
  type WholeData,
  writable,
} from './bytes.ts'
import { abortable, checkSignal, FsError } from './errors.ts'
import type { OpenFile } from './open-file.ts'
import { checkReadBuffer, readBufferFor, type ReadFileOptions, tooSmall } from './read-buffer.ts'
import {
  type BigIntStatOptions,
  type BigIntStats,
  type NumberStatOptions,
  type StatOptions,
  type Stats,
  statsOf,
} from './stats.ts'
import {
  endWrites,
  ReadStream,
  type ReadStreamOptions,
  readStreamOptions,
  WriteStream,
  type WriteStreamOptions,
  writeStreamOptions,
} from './streams.ts'
import { webStream } from './web-stream.ts'
import { owner, type TimeLike, timesOf } from './attributes.ts'
import { boolean, lengthOf, modeOf, optionsOf, positionOf, views, signalOf } from './arguments.ts'
import { isWritable } from './flags.ts'
import {
  readArguments,
  type ReadOptions,
  writeArguments,
  type WriteOptions,
} from './io-arguments.ts'

export interface ReadResult<T extends NodeJS.ArrayBufferView> {
  readonly bytesRead: number
  readonly buffer: T
}
export type { ReadOptions, WriteOptions }

const NO_BYTES = new Uint8Array(0)
const ignore = (): void => {}
/** Chunk size for reading a file of unknown size. */
const GROWTH_BYTES = 1024 * 1024
/** Bytes transferred between two checks of the abort signal. */
const ABORTABLE_BYTES = 4 * 1024 * 1024

export type WriteFileOptions =
  Exclude<EncodingOption, object> | (Extract<EncodingOption, object> & { readonly flush?: boolean })

/** Emits `close` once, when it is closed. */
export class FileHandle extends EventEmitter implements AsyncDisposable {
  readonly #file: OpenFile
  #position = 0
  /** The last read or write at the handle's own position. */
  #sequential: Promise<void> = Promise.resolve()
  /** Reads and writes in progress: `close` waits for them. */
  readonly #pending = new Set<Promise<void>>()
  /** Calls of `readFile` and `writeFile` in progress. They take several transfers. */
  readonly #wholeFile = new Set<Promise<void>>()
  /** `close` waits for their buffered data. */
  readonly #writeStreams = new Set<WriteStream>()
  #hasWebStream = false

  constructor(file: OpenFile) {
    super()
    this.#file = file
    this.close = this.close.bind(this)
  }

  /** An id of the open file within this process. It is not a file descriptor. */
  get fd(): number {
    return this.#file.closed ? -1 : this.#file.serial
  }

  async read<T extends NodeJS.ArrayBufferView = Buffer>(
    target?: T | ReadOptions<T> | null,
    offset?: number | Omit<ReadOptions<T>, 'buffer'> | null,
    length?: number | null,
    position?: number | bigint | null,
  ): Promise<ReadResult<T>> {
    const { buffer, from, size, at } = readArguments<T>(target, offset, length, position)
    const bytes = size === 0 ? NO_BYTES : toBytes(buffer).subarray(from, from + size)
    if (size === 0 && !this.#file.closed) return { bytesRead: 0, buffer }
    const bytesRead = await this.#transfer('read', at, start => this.#file.read(bytes, start))
    return { bytesRead, buffer }
  }

  /** Writes all of `data`, at the handle's own position unless one is given. */
  async write<T extends Data>(
    data: T,
    offsetOrPosition?: number | WriteOptions | null,
    lengthOrEncoding?: number | BufferEncoding | null,
    position?: number | null,
  ): Promise<{ bytesWritten: number; buffer: T }> {
    const { bytes, at } = writeArguments(data, offsetOrPosition, lengthOrEncoding, position)
    if (typeof data !== 'string' && data.byteLength === 0 && !this.#file.closed)
      return { bytesWritten: 0, buffer: data }
    const bytesWritten = await this.#transfer('write', at, start => this.#file.write(bytes, start))
    return { bytesWritten, buffer: data }
  }

  /**
   * Reads or writes at `position`. Calls at the handle's own position run one after the other, as the
   * kernel runs them: concurrent ones would otherwise use the same offset and overwrite each other.
   */
  async #transfer(
    syscall: string,
    position: number | undefined,
    run: (offset: number) => Promise<number | Failure>,
  ): Promise<number> {
    const atOwnPosition = async (): Promise<number | Failure> => {
      const count = await run(this.#position)
      if (typeof count === 'number') this.#position += count
      // An append leaves the position at the end of the file.
      if (typeof count === 'number' && count > 0 && syscall === 'write')
        this.#position = this.#file.appendedTo ?? this.#position
      return count
    }
    const running = position === undefined ? this.#sequential.then(atOwnPosition) : run(position)
    const settled = running.then(ignore, ignore)
    if (position === undefined) this.#sequential = settled
    this.#pending.add(settled)
    try {
      return this.#check(syscall, await running)
    } finally {
      this.#pending.delete(settled)
    }
  }

  async readv<T extends NodeJS.ArrayBufferView>(
    buffers: readonly T[],
    position?: number | null,
  ): Promise<{ bytesRead: number; buffers: readonly T[] }> {
    views(buffers)
    if (buffers.length === 0) throw this.#error('read', failure(Errno.EINVAL))
    const whole = Buffer.allocUnsafe(buffers.reduce((sum, each) => sum + each.byteLength, 0))
    const { bytesRead } = await this.read(whole, 0, whole.length, positionOf(position))
    let done = 0
    for (const buffer of buffers) {
      toBytes(buffer).set(whole.subarray(done, Math.min(done + buffer.byteLength, bytesRead)))
      done += buffer.byteLength
    }
    return { bytesRead, buffers }
  }

  async writev<T extends NodeJS.ArrayBufferView>(
    buffers: readonly T[],
    position?: number | null,
  ): Promise<{ bytesWritten: number; buffers: readonly T[] }> {
    views(buffers)
    const whole = Buffer.concat(buffers.map(buffer => toBytes(buffer)))
    const { bytesWritten } = await this.write(whole, 0, whole.length, position)
    return { bytesWritten, buffers }
  }

  readFile(options?: (ReadFileOptions & { readonly encoding?: null }) | null): Promise<Buffer>
  readFile(
    options: BufferEncoding | (ReadFileOptions & { readonly encoding: BufferEncoding }),
  ): Promise<string>
  /** From the handle's position to the end of the file. */
  readFile(options?: EncodingOption): Promise<Buffer | string> {
    return this.#delayingClose(this.#readFile(options))
  }

  async #readFile(options?: EncodingOption): Promise<Buffer | string> {
    const { encoding, signal, buffer } = optionsOf<ReadFileOptions>(options)
    checkReadBuffer(buffer)
    checkSignal(signal)
    const { size } = await this.stat()
    const content = await (buffer === undefined
      ? this.#readRest(size, signal)
      : this.#readRestInto(readBufferFor(buffer, size), size, signal))
    return encoding ? content.toString(encoding as BufferEncoding) : content
  }

  /** As in node:fs, the read stops at `size`, and a size of 0 is treated as unknown. */
  async #readRestInto(buffer: Buffer, size: number, signal?: AbortSignal): Promise<Buffer> {
    const length = await this.#fill(size === 0 ? buffer : buffer.subarray(0, size), signal)
    const mayGoOn = size === 0 && length === buffer.length
    if (mayGoOn && (await this.#fill(Buffer.alloc(1), signal)) > 0) throw tooSmall(buffer)
    return buffer.subarray(0, length)
  }

  async #readRest(size: number, signal?: AbortSignal): Promise<Buffer> {
    const pieces: Buffer[] = []
    let expected = Math.max(size - this.#position, 0)
    for (;;) {
      const piece = Buffer.allocUnsafeSlow(expected === 0 ? GROWTH_BYTES : expected)
      const bytesRead = await this.#fill(piece, signal)
      pieces.push(bytesRead === piece.length ? piece : piece.subarray(0, bytesRead))
      // Stop after a short read or at the size from stat. A size of 0 is treated as unknown.
      if (bytesRead < piece.length || (expected === size && size > 0)) break
      expected = 0
    }
    return pieces.length === 1 ? (pieces[0] as Buffer) : Buffer.concat(pieces)
  }

  /** Fills `piece` up to the end of the file. Returns the number of bytes read. */
  async #fill(piece: Buffer, signal: AbortSignal | undefined): Promise<number> {
    const step = signal === undefined ? piece.length : ABORTABLE_BYTES
    for (let done = 0; done < piece.length;) {
      const length = Math.min(step, piece.length - done)
      const { bytesRead } = await this.read({ buffer: piece, offset: done, length })
      checkSignal(signal)
      done += bytesRead
      if (bytesRead < length) return done
    }
    return piece.length
  }

  /** Writes all of `data` at the handle's position. */
  writeFile(data: WholeData, options?: WriteFileOptions): Promise<void> {
    return this.#delayingClose(this.#writeFile(data, options))
  }

  async #delayingClose<T>(running: Promise<T>): Promise<T> {
    const settled = running.then(ignore, ignore)
    this.#wholeFile.add(settled)
    try {
      return await running
    } finally {
      this.#wholeFile.delete(settled)
    }
  }

  async #writeFile(data: WholeData, options?: WriteFileOptions): Promise<void> {
    const { encoding, signal, flush } = optionsOf(options)
    const flushes = boolean('options.flush', flush ?? false)
    const whole = writable(data, encoding ?? undefined)
    checkSignal(signal)
    if (isData(whole)) await this.#writeAll(toBytes(whole), signal)
    else
      for await (const piece of whole)
        await this.#writeAll(pieceBytes(piece, encoding ?? undefined), signal)
    if (flushes) await this.sync()
  }

  async #writeAll(bytes: Uint8Array, signal: AbortSignal | undefined): Promise<void> {
    const step = signal === undefined ? bytes.length : ABORTABLE_BYTES
    for (let done = 0; done < bytes.length;) {
      const { bytesWritten } = await this.write(bytes, done, Math.min(step, bytes.length - done))
      done += bytesWritten
      checkSignal(signal)
    }
  }

  /** The same as `writeFile`: the open flags decide whether it appends. */
  async appendFile(data: WholeData, options?: WriteFileOptions): Promise<void> {
    await this.writeFile(data, options)
  }

  stat(options?: NumberStatOptions): Promise<Stats>
  stat(options: BigIntStatOptions): Promise<BigIntStats>
  async stat(options?: StatOptions): Promise<Stats | BigIntStats> {
    const reply = this.#ok('fstat', await abortable(signalOf(options), () => this.#file.fstat()))
    return statsOf(reply.stat, options)
  }

  async sync(): Promise<void> {
    await this.#fsync('fsync', false)
  }

  async datasync(): Promise<void> {
    await this.#fsync('fdatasync', true)
  }

  async truncate(length = 0): Promise<void> {
    const offset = lengthOf(length)
    if (!this.#file.closed && !isWritable(this.#file.flags))
      throw this.#error('ftruncate', failure(Errno.EINVAL))
    await this.#fop('ftruncate', (graph, fd) =>
      graph.top.ftruncate(this.#file.session.ctx, { fd, offset }),
    )
  }

  async chmod(mode: number | string): Promise<void> {
    const stat = new Iatt()
    stat.mode = modeOf(mode)
    await this.#setattr('fchmod', stat, SetAttr.MODE)
  }

  async chown(uid: number, gid: number): Promise<void> {
    await this.#setattr('fchown', ...owner(uid, gid))
  }

  async utimes(atime: TimeLike, mtime: TimeLike): Promise<void> {
    const times = timesOf(atime, mtime, this.#file.session.env.clock, { syscall: 'futime' })
    await this.#setattr('futime', times, SetAttr.ATIME | SetAttr.MTIME)
  }

  createReadStream(options?: ReadStreamOptions | BufferEncoding): ReadStream {
    return new ReadStream(Promise.resolve(this), readStreamOptions(options))
  }

  createWriteStream(options?: WriteStreamOptions | BufferEncoding): WriteStream {
    const stream = new WriteStream(Promise.resolve(this), writeStreamOptions(options))
    this.#writeStreams.add(stream)
    return stream.once('close', () => this.#writeStreams.delete(stream))
  }

  /** A byte stream from the handle's position. It leaves the handle open, and ends when that is closed. */
  readableWebStream(_options?: { readonly type?: 'bytes' }): ReadableStream<Uint8Array> {
    if (this.#file.closed || this.#hasWebStream) {
      const message = `Invalid state: The FileHandle is ${this.#file.closed ? 'closed' : 'locked'}`
      throw Object.assign(new Error(message), { code: 'ERR_INVALID_STATE' })
    }
    this.#hasWebStream = true
    return webStream(this)
  }

  /** The lines of the file; it is closed at the end. */
  readLines(options: ReadStreamOptions = {}): Interface {
    return createInterface({ input: this.createReadStream(options), crlfDelay: Infinity })
  }

  /** Rejects if written data could not be flushed to the brick. A second call does nothing. */
  async close(): Promise<void> {
    if (this.#writeStreams.size > 0) await Promise.all([...this.#writeStreams].map(endWrites))
    await Promise.all([...this.#pending, ...this.#wholeFile])
    if (this.#file.closed) return
    const problem = await this.#file.close()
    this.emit('close')
    if (problem !== undefined) throw this.#error('close', problem)
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.close()
  }

  async #fsync(syscall: string, datasync: boolean): Promise<void> {
    await Promise.all(this.#pending)
    const problem = await this.#file.sync(datasync)
    if (problem !== undefined) throw this.#error(syscall, problem)
  }

  async #setattr(syscall: string, stat: Iatt, valid: number): Promise<void> {
    await this.#fop(syscall, (graph, fd) =>
      graph.top.fsetattr(this.#file.session.ctx, { fd, stat, valid }),
    )
  }

  async #fop(
    syscall: string,
    work: (graph: Graph, fd: Fd) => Promise<Reply<'ftruncate' | 'fsetattr'>>,
  ): Promise<void> {
    this.#ok(syscall, await this.#file.use(work))
  }

  #check(syscall: string, result: number | Failure): number {
    if (typeof result === 'number') return result
    throw this.#error(syscall, result)
  }

  #ok<T extends { readonly ok: true }>(syscall: string, reply: T | Failure): T {
    if (reply.ok) return reply
    throw this.#error(syscall, reply)
  }

  /** Node names no path for what is done through a handle. */
  #error(syscall: string, problem: Failure): FsError {
    return new FsError(problem.errno, { syscall })
  }
}
