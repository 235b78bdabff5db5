/** Link: one connection of a worker to a receiver. Calls are sent in order, and many can be in flight. */

import { type Address, delay, type Env, Errno, Mutex, type Timer } from '@ashlar/core'
import { isFailure, RpcClient } from '@ashlar/transport'
import { NULL_CREDENTIAL } from '@ashlar/wire'
import {
  type ArgsOf,
  COMMAND_NAMES,
  type CommandName,
  geoProgram,
  HEARTBEAT_MS,
  MESSAGE_BYTES_MAX,
  pack,
  type ResultOf,
  unpack,
} from '../protocol.ts'
import { FopError } from '../volume.ts'

const SILENCE_MS_MAX = 30_000
/** The secondary starts its receiver before it accepts the connection. */
const CONNECT_MS_MAX = 20_000
/** The headers of RPC, TLS and TCP, about. */
const OVERHEAD_BYTES = 128

/** Ends the connection. `link`: it is broken or refused. `secondary`: the volume there has failed. */
export class LinkError extends Error {
  override name = 'LinkError'
  readonly kind: 'link' | 'secondary' | 'busy'

  constructor(kind: LinkError['kind'], message: string) {
    super(message)
    this.kind = kind
  }
}

export interface LinkSettings {
  /** 0: no limit. */
  readonly bytesPerSecond: number
  readonly compress: boolean
}

export class Link {
  /** Resolves when the connection is established. Rejects with LinkError. */
  readonly opened: Promise<void>
  /** Aborts when the connection has ended. */
  readonly signal: AbortSignal
  sentBytes = 0
  readonly #env: Env
  readonly #settings: () => LinkSettings
  readonly #rpc: RpcClient
  readonly #closed = new AbortController()
  readonly #pacing = new Mutex()
  #freeAt = 0
  #heartbeat: Timer | undefined

  constructor(env: Env, address: Address, settings: () => LinkSettings) {
    this.#env = env
    this.#settings = settings
    this.signal = this.#closed.signal
    const opened = Promise.withResolvers<void>()
    this.opened = opened.promise
    this.signal.addEventListener('abort', () => opened.reject(this.signal.reason))
    this.#rpc = new RpcClient({
      env,
      name: 'secondary',
      address: () => address,
      connected: () => {
        this.#beat()
        opened.resolve()
      },
      disconnected: reason => this.close(new LinkError('link', reason)),
      pingTimeoutMs: SILENCE_MS_MAX,
      connectTimeoutMs: CONNECT_MS_MAX,
    })
    this.#rpc.start()
  }

  close(error = new LinkError('link', 'the worker stops')): void {
    this.#closed.abort(error)
    this.#heartbeat?.cancel()
    this.#rpc.stop()
  }

  /** Throws FopError if the command has failed, and LinkError if the connection has. */
  async call<N extends CommandName>(name: N, args: ArgsOf<N>): Promise<ResultOf<N>> {
    this.signal.throwIfAborted()
    const body = pack(name, 'args', args, this.#settings().compress)
    // The receiver would close the connection, and one file's xattrs would block the session.
    if (body.bytes.length > MESSAGE_BYTES_MAX)
      throw new FopError(Errno.E2BIG, `the xattrs and data exceed ${MESSAGE_BYTES_MAX} bytes`)
    const bytes = body.bytes.length + OVERHEAD_BYTES
    if (name !== 'ping') await this.#pacing.run(() => this.#pace(bytes))
    this.sentBytes += bytes
    const request = { command: COMMAND_NAMES.indexOf(name), body }
    const { CALL } = geoProgram.procedures
    const reply = await this.#rpc.call(geoProgram, CALL, request, NULL_CREDENTIAL)
    if (isFailure(reply)) throw this.fail(new LinkError('link', 'the receiver does not reply'))
    if (reply.errno === 0) return unpack(name, 'result', reply.body) as ResultOf<N>
    const message = reply.body.bytes.toString()
    if (name === 'hello' && reply.errno === Errno.EBUSY)
      throw this.fail(new LinkError('busy', message))
    const fatal = name === 'hello' || name === 'commit' || reply.errno === Errno.ENOTCONN
    if (fatal) throw this.fail(new LinkError('secondary', message))
    throw new FopError(reply.errno, `on the secondary: ${message}`)
  }

  /** Closes the connection, and returns the first reason for that. */
  fail(error: LinkError): LinkError {
    this.close(error)
    return this.signal.reason as LinkError
  }

  async #pace(bytes: number): Promise<void> {
    const { clock } = this.#env
    const { bytesPerSecond } = this.#settings()
    if (bytesPerSecond === 0) return
    const now = clock.monotonic()
    const at = Math.max(now, this.#freeAt)
    this.#freeAt = at + (bytes * 1000) / bytesPerSecond
    if (at > now) await delay(clock, at - now, this.signal)
  }

  /** A failed ping closes the connection, which is its purpose. */
  #beat(): void {
    this.#heartbeat = this.#env.clock.after(HEARTBEAT_MS, () => {
      this.#beat()
      this.call('ping', undefined).catch(() => undefined)
    })
  }
}
