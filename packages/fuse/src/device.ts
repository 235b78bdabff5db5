/**
 * The FUSE device of one mount: reads requests, and writes replies and notifications.
 *
 * Requests are read on the event loop, without the thread pool. libuv polls the device and reads
 * into one buffer, which the kernel requires to fit the largest request; further pending requests
 * are read directly. The buffer is reused, so a handler must copy what it keeps or call
 * `lend`.
 *
 * Replies are written synchronously, since they never block. Notifications can block on kernel
 * locks that only a reply releases, so they are written from the thread pool.
 */

import { Socket, type SocketConstructorOpts } from 'node:net'
import { assert, BufferLoan, BufferPool, Errno, type Log } from '@ashlar/core'
import * as sys from '@ashlar/sys'
import { type BackgroundLimits, writeBackgroundLimits } from './background-limits.ts'
import { connectionAt } from './mount-table.ts'
import { type MountOptions, mountDevice, realMountpoint, unmountPath } from './mount.ts'
import { IN_HEADER_BYTES, Notify, OUT_HEADER_BYTES } from './protocol/constants.ts'
import { printReply, printRequest } from './protocol/print.ts'
import { STORE_OUT } from './protocol/table.ts'
import { write32, writeUnique } from './protocol/words.ts'

/** Largest read and write of the kernel: 256 pages. */
export const MAX_REQUEST_BYTES = 1 << 20
const BUFFER_BYTES = MAX_REQUEST_BYTES + 4096
/** Spare buffers for large writes. Allocating one costs as much as filling it. */
const SPARE_MAX = 8
/** Maximum number of requests read before yielding to the event loop. */
const BURST_MAX = 64
/** Small replies are put together here. */
const SCRATCH_BYTES = 8192

/** Takes each request. The buffer is valid until it returns. */
export type RequestHandler = (message: Buffer, length: number) => void

export interface FuseDeviceOptions extends Omit<MountOptions, 'maxRead'> {
  readonly log: Log
}

/** Mounts a FUSE file system; nothing is read before `listen`. Throws MountError. */
export async function mountFuse(options: FuseDeviceOptions): Promise<FuseDevice> {
  const mountpoint = realMountpoint(options.mountpoint)
  const fd = await mountDevice({ ...options, mountpoint, maxRead: MAX_REQUEST_BYTES })
  return new FuseDevice(fd, mountpoint, options.log)
}

/** The members of Node's pipe handle used here: it has no public name. */
interface PipeHandle {
  open(fd: number): number
}
interface PipeBinding {
  readonly Pipe: new (type: number) => PipeHandle
  readonly constants: { readonly SOCKET: number }
}

/** The device as the bridge uses it. The simulator's model of the kernel has one too. */
export type Device = Omit<FuseDevice, 'trace'>

export class FuseDevice {
  readonly fd: number
  readonly mountpoint: string
  readonly #done = Promise.withResolvers<void>()
  /** Resolves when the kernel has closed the connection: the file system is unmounted. */
  readonly closed: Promise<void> = this.#done.promise
  readonly #log: Log
  readonly #connection: string | undefined
  /**
   * libuv's read buffer. libuv holds its address, so it can be replaced only inside the callback.
   */
  #polled = newBuffer()
  /** The buffer for direct reads. */
  #direct = newBuffer()
  readonly #spare = new BufferPool(SPARE_MAX)
  readonly #scratch = Buffer.allocUnsafeSlow(SCRATCH_BYTES)
  #socket: Socket | undefined
  #handler: RequestHandler | undefined
  #open = true
  #paused = false
  #trace = false
  #notifications: Promise<unknown> = Promise.resolve()

  constructor(fd: number, mountpoint: string, log: Log) {
    this.fd = fd
    this.mountpoint = mountpoint
    this.#log = log
    this.#connection = connectionAt(mountpoint)
  }

  /** Prints every request and reply to the log at level trace. */
  set trace(on: boolean) {
    this.#trace = on
  }

  get isOpen(): boolean {
    return this.#open
  }

  /** Starts reading. Once. */
  listen(handler: RequestHandler): void {
    assert(this.#handler === undefined, 'a device has one reader')
    this.#handler = handler
    const handle = adopt(this.fd)
    this.#socket = new Socket({
      handle,
      readable: true,
      writable: false,
      onread: {
        buffer: () => this.#polled,
        callback: (length: number) => {
          this.#receive(length)
          return true
        },
      },
    } as unknown as SocketConstructorOpts)
    this.#socket.on('error', error => this.#end((error as NodeJS.ErrnoException).errno))
    this.#socket.on('close', () => this.#end(undefined))
  }

  /** Leaves new requests in the kernel's queue. Replies and notifications go on. */
  pause(): void {
    this.#paused = true
    this.#socket?.pause()
  }

  resume(): void {
    this.#paused = false
    this.#socket?.resume()
  }

  /**
   * Lends `data`, a part of the current request's buffer; later requests use another buffer. Call it
   * only from that request's handler.
   */
  lend(buffer: Buffer, data: Buffer): BufferLoan {
    if (buffer === this.#polled) this.#polled = this.#spare.take(BUFFER_BYTES)
    else if (buffer === this.#direct) this.#direct = this.#spare.take(BUFFER_BYTES)
    return new BufferLoan(this.#spare, buffer, data)
  }

  /** Takes one request without waiting; false when there is none. */
  poll(): boolean {
    if (!this.#open || this.#paused) return false
    const length = sys.read(this.fd, this.#direct)
    if (length < IN_HEADER_BYTES) return false
    this.#deliver(this.#direct, length)
    return true
  }

  /**
   * Room for a reply of at most SCRATCH_BYTES − 16 bytes: its body is written at OUT_HEADER_BYTES,
   * then `reply` sends it. Valid until the next reply.
   */
  get scratch(): Buffer {
    return this.#scratch
  }

  /**
   * Sends a success reply whose body of `bodyLength` bytes is in `scratch`. Returns false if the
   * kernel rejected it; the caller must then roll back the nodeid or handle that it contained.
   */
  reply(unique: number, bodyLength: number): boolean {
    const length = OUT_HEADER_BYTES + bodyLength
    writeHeader(this.#scratch, length, 0, unique)
    return this.#send(length, unique, 0)
  }

  /** Sends a failure. `errno` is positive. */
  replyError(unique: number, errno: number): void {
    assert(errno > 0 && errno < 512, 'an errno in a reply')
    writeHeader(this.#scratch, OUT_HEADER_BYTES, -errno, unique)
    this.#send(OUT_HEADER_BYTES, unique, -errno)
  }

  /** Sends a success with bytes, without copying long ones. */
  replyBytes(unique: number, data: Buffer): void {
    const length = OUT_HEADER_BYTES + data.length
    if (length <= SCRATCH_BYTES) {
      data.copy(this.#scratch, OUT_HEADER_BYTES)
      this.reply(unique, data.length)
      return
    }
    writeHeader(this.#scratch, length, 0, unique)
    if (!this.#open) return
    const result = sys.writev(this.fd, [this.#scratch.subarray(0, OUT_HEADER_BYTES), data])
    this.#afterSend(result, unique, 0, length)
  }

  /**
   * Sends a notification. Resolves to 0 or −errno; −ENOENT means that the kernel no longer has the
   * inode or dentry.
   */
  notify(code: number, body: Buffer): Promise<number> {
    const sent = this.#notifications.then(() =>
      this.#open ? sys.writeAsync(this.fd, notification(code, body)) : -Errno.ENODEV,
    )
    this.#notifications = sent
    return sent
  }

  /**
   * Like `notify` for up to `WRITE_EACH_MAX` notifications, without waiting for earlier ones. The caller
   * limits the number of concurrent calls.
   */
  async notifyEach(code: number, bodies: readonly Buffer[]): Promise<number[]> {
    const messages = bodies.map(body => notification(code, body))
    return this.#open ? await sys.writeEachAsync(this.fd, messages) : []
  }

  /** Synchronous `notify`. Only for notifications that cannot block on a pending reply. */
  notifyNow(code: number, body: Buffer): number {
    return this.#open ? sys.write(this.fd, notification(code, body)) : -Errno.ENODEV
  }

  /**
   * Makes the kernel's size of a file at least `size`, and can wait for its last page. Only a STORE does that, and
   * a stored byte could overwrite a program's newer one. So the byte is withheld: `fuse_notify_store` sets the size first.
   */
  async raiseSize(nodeid: number, size: number): Promise<number> {
    if (!this.#open) return -Errno.ENODEV
    const head = Buffer.alloc(OUT_HEADER_BYTES + STORE_OUT.size)
    writeHeader(head, head.length + 1, Notify.STORE, 0)
    STORE_OUT.encode(head, OUT_HEADER_BYTES, { nodeid, offset: size - 1, size: 1 })
    const result = await sys.writeHeadAsync(this.fd, head)
    return result === -Errno.EFAULT ? 0 : result
  }

  /** Replaces the limits of INIT. Rejects without access to fusectl. */
  async setBackgroundLimits(limits: BackgroundLimits): Promise<void> {
    if (this.#connection === undefined) throw new Error('the mount is not listed in /proc')
    // The number of a closed connection may belong to another mount.
    if (this.#open) await writeBackgroundLimits(this.#connection, limits)
  }

  /**
   * Unmounts. When the file system is in use that fails with −EBUSY, unless `lazy`: then it
   * disappears from the tree and ends with its last user. 0 or −errno.
   */
  async unmount(options: { lazy?: boolean } = {}): Promise<number> {
    if (!this.#open) return 0
    return await unmountPath(this.mountpoint, options.lazy ?? false)
  }

  /** Stops serving immediately; every later call fails, unless another process has the device. */
  abort(): void {
    this.#end(undefined)
  }

  #send(length: number, unique: number, error: number): boolean {
    if (!this.#open) return false
    return this.#afterSend(sys.write(this.fd, this.#scratch, length), unique, error, length)
  }

  #afterSend(result: number, unique: number, error: number, length: number): boolean {
    if (this.#trace) this.#log.trace(printReply(unique, error, length))
    if (result >= 0) return true
    // ENOENT: the caller has been killed, and the request no longer exists.
    if (result === -Errno.ENOENT || result === -Errno.ENODEV) return false
    this.#log.warning('the kernel refused a reply', { unique, errno: -result, length })
    if (error === 0 && length > OUT_HEADER_BYTES) this.replyError(unique, Errno.EIO)
    return false
  }

  #receive(first: number): void {
    if (first >= IN_HEADER_BYTES) this.#deliver(this.#polled, first)
    for (let burst = 0; burst < BURST_MAX && this.poll(); burst++);
  }

  #deliver(buffer: Buffer, length: number): void {
    if (this.#trace) this.#log.trace(printRequest(buffer.subarray(0, length)))
    this.#handler?.(buffer, length)
  }

  #end(errno: number | undefined): void {
    if (!this.#open) return
    this.#open = false
    if (errno !== undefined && errno !== -Errno.ENODEV) {
      this.#log.error('reading the FUSE device failed', { errno: -errno })
    }
    // The descriptor belongs to the socket's handle and is closed with it.
    if (this.#socket === undefined) sys.close(this.fd)
    else this.#socket.destroy()
    this.#done.resolve()
  }
}

function newBuffer(): Buffer {
  return Buffer.allocUnsafeSlow(BUFFER_BYTES)
}

function notification(code: number, body: Buffer): Buffer {
  const message = Buffer.allocUnsafe(OUT_HEADER_BYTES + body.length)
  writeHeader(message, message.length, code, 0)
  body.copy(message, OUT_HEADER_BYTES)
  return message
}

function writeHeader(buffer: Buffer, length: number, error: number, unique: number): void {
  write32(buffer, 0, length)
  write32(buffer, 4, error)
  writeUnique(buffer, 8, unique)
}

/** Wraps the device in a libuv pipe, which needs only poll and read. */
function adopt(fd: number): PipeHandle {
  const node = process as unknown as { binding(name: string): PipeBinding }
  const { Pipe, constants } = node.binding('pipe_wrap')
  const handle = new Pipe(constants.SOCKET)
  const result = handle.open(fd)
  assert(result === 0, `libuv cannot open the FUSE device: ${result}`)
  return handle
}
