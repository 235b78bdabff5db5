/** Channel: one connection to a control socket of a mount. It carries one call at a time. */

import type { Socket } from 'node:net'
import { createInterface } from 'node:readline'
import { Errno, errnoText, systemClock } from '@ashlar/core'
import * as sys from '@ashlar/sys'
import type { Calls, DescriptorName, Handlers } from './protocol.ts'

const DESCRIPTOR_MS_MAX = 10_000

type Call =
  { readonly call: keyof Calls; readonly args: never } | { readonly descriptor: DescriptorName }

/** A channel as a handover uses it. The simulator's has no socket. */
export type CallChannel = Omit<Channel, 'closeAfter' | typeof Symbol.dispose>

export class Channel {
  readonly closed: Promise<void>
  readonly #socket: Socket
  readonly #lines: AsyncIterator<string, undefined>

  constructor(socket: Socket) {
    this.#socket = socket
    const reader = createInterface({ input: socket })
    this.#lines = reader[Symbol.asyncIterator]()
    // Every error is followed by `close`.
    for (const stream of [socket, reader]) stream.on('error', () => {})
    this.closed = new Promise(resolve => socket.once('close', resolve))
    void this.closed.then(() => reader.close())
  }

  get isClosed(): boolean {
    return this.#socket.destroyed
  }

  /** For the channel to a process of another user. */
  closeAfter(bytes: number): void {
    this.#socket.on('data', () => {
      if (this.#socket.bytesRead > bytes) this.close()
    })
  }

  close(): void {
    this.#socket.destroy()
  }

  [Symbol.dispose](): void {
    this.close()
  }

  /** Rejects with the peer's reason. After `ms` the channel is closed. */
  async call<N extends keyof Calls>(call: N, args: Calls[N][0], ms?: number): Promise<Calls[N][1]> {
    let problem = "the mount's process has closed the connection"
    const giveUp = (): void => {
      problem = `the mount's process has not replied within ${(ms ?? 0) / 1000} s`
      this.close()
    }
    const timer = ms === undefined ? undefined : systemClock.after(ms, giveUp)
    this.#socket.write(lineOf({ call, args }))
    const reply = await this.#read<{ value: Calls[N][1] } | { error: string }>()
    timer?.cancel()
    if (reply === undefined || 'error' in reply) throw new Error(reply?.error ?? problem)
    return reply.value
  }

  /** Blocks the process: if the event loop read the reply, libuv would drop the descriptor. */
  descriptor(descriptor: DescriptorName): number {
    const socket = this.#fd()
    sys.write(socket, Buffer.from(lineOf({ descriptor })))
    while (sys.poll(socket, sys.POLLIN, DESCRIPTOR_MS_MAX) === -Errno.EINTR);
    const fd = sys.receiveDescriptor(socket)
    if (fd < 0)
      throw new Error(`the mount's process has not passed its ${descriptor}: ${errnoText(-fd)}`)
    return fd
  }

  /** Replies to calls until the channel is closed. */
  async serve(handlers: Handlers): Promise<void> {
    for (let request; (request = await this.#read<Call>()) !== undefined;) {
      try {
        if ('descriptor' in request) {
          if (sys.sendDescriptor(this.#fd(), handlers.descriptor(request.descriptor)) < 0) break
          continue
        }
        const handler = Object.hasOwn(handlers, request.call) ? handlers[request.call] : undefined
        if (handler === undefined)
          throw new Error(`the mount's process does not know '${request.call}'`)
        this.#socket.write(lineOf({ value: await handler(request.args) }))
      } catch (error) {
        this.#socket.write(lineOf({ error: (error as Error).message }))
      }
    }
    this.close()
  }

  /** Undefined at the end, and for a line that is cut off or is no JSON. */
  async #read<T>(): Promise<T | undefined> {
    try {
      const { value } = await this.#lines.next()
      return value === undefined ? undefined : (JSON.parse(value) as T)
    } catch {
      return undefined
    }
  }

  #fd(): number {
    const fd = (this.#socket as unknown as Record<string, { fd: number } | null>)['_handle']?.fd
    if (fd === undefined) throw new Error("the mount's process has closed the connection")
    return fd
  }
}

/** Some versions of readline also end a line at U+2028 and U+2029, which a file's name can contain. */
function lineOf(message: object): string {
  return `${JSON.stringify(message).replaceAll('\u2028', '\\u2028').replaceAll('\u2029', '\\u2029')}\n`
}
