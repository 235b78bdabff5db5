/**
 * PoolServer: the listener of the pool API. Every caller must present a TLS certificate; whether
 * its key belongs to a member is decided for each request, so a detach takes effect immediately.
 */

import { once } from 'node:events'
import type { IncomingMessage, ServerResponse } from 'node:http'
import { createServer as createHttpsServer, type Server as HttpsServer } from 'node:https'
import { createServer, type Server, type Socket } from 'node:net'
import type { TLSSocket } from 'node:tls'
import { ManagementError } from '@ashlar/contract'
import type { Clock, Log } from '@ashlar/core'
import { plainAddress } from '../../system/addresses.ts'
import { fingerprintOf } from './certificates.ts'
import { BODY_BYTES_MAX, readJson } from './https-json.ts'
import type { Credentials, ServerIdentity } from './identity.ts'
import type { Caller, Handler } from './procedure.ts'

const OPEN_BODY_BYTES_MAX = 4096
const CONNECTIONS_MAX = 4096
/** One address cannot use up all connections. A member needs one for each concurrent call. */
const CONNECTIONS_PER_ADDRESS_MAX = 256
const HANDSHAKE_MS_MAX = 10_000
/** A caller that is not a member loses its connection after this long, unless one of its calls is running. */
const STRANGER_MS_MAX = 10_000
/** Longer than any call: an apply may wait for a brick to start. */
const IDLE_MS_MAX = 150_000

export interface PoolServerDeps {
  readonly log: Log
  readonly clock: Clock
  readonly identity: ServerIdentity
  readonly handlers: ReadonlyMap<string, Handler>
  /** Returns the UUID of the server that has this key. */
  readonly authenticate: (fingerprint: string) => string | undefined
}

export class PoolServer {
  readonly #deps: PoolServerDeps
  readonly #listener: Server
  readonly #sockets = new Map<Socket, string | undefined>()
  readonly #fingerprints = new WeakMap<TLSSocket, string>()
  /** The connections on which a procedure is running. */
  readonly #busy = new WeakSet<Socket>()
  #https: { readonly credentials: Credentials; readonly server: HttpsServer } | undefined

  constructor(deps: PoolServerDeps) {
    this.#deps = deps
    // TLS is set up at the first connection, so that a single server never creates a key.
    this.#listener = createServer({ pauseOnConnect: true, noDelay: true }, socket => {
      this.#accept(socket).catch((error: Error) => {
        deps.log.error('cannot accept a pool connection', { reason: error.message })
        socket.destroy()
      })
    })
    this.#listener.maxConnections = CONNECTIONS_MAX
  }

  /** Without a host it listens on all addresses. Rejects when the port is taken. */
  async listen(host: string | undefined, port: number): Promise<void> {
    this.#listener.listen(host === undefined ? { port } : { host, port })
    await once(this.#listener, 'listening')
  }

  get listening(): boolean {
    return this.#listener.listening
  }

  close(): void {
    if (this.listening) this.#listener.close()
    for (const socket of this.#sockets.keys()) socket.destroy()
  }

  async #accept(socket: Socket): Promise<void> {
    const address = socket.remoteAddress
    const open = [...this.#sockets.values()].filter(each => each === address).length
    socket.on('error', () => socket.destroy())
    if (open >= CONNECTIONS_PER_ADDRESS_MAX) return void socket.destroy()
    this.#sockets.set(socket, address)
    socket.once('close', () => this.#sockets.delete(socket))
    const credentials = await this.#deps.identity.credentials()
    if (this.#https?.credentials !== credentials) {
      this.#https = { credentials, server: this.#createHttps(credentials) }
    }
    this.#https.server.emit('connection', socket)
  }

  #createHttps({ cert, key }: Credentials): HttpsServer {
    const options = {
      cert,
      key,
      requestCert: true,
      rejectUnauthorized: false,
      minVersion: 'TLSv1.3',
      handshakeTimeout: HANDSHAKE_MS_MAX,
      keepAliveTimeout: IDLE_MS_MAX,
    } as const
    const server = createHttpsServer(options, (request, response) => {
      this.#dispatch(request).then(
        reply => send(response, 200, reply),
        (error: Error) => {
          const known = error instanceof ManagementError
          if (!known) this.#deps.log.error('a pool call failed', { reason: String(error.stack) })
          const failure = known ? error : new ManagementError('INTERNAL', error.message)
          send(response, failure.httpStatus, failure.body)
        },
      )
    })
    server.timeout = IDLE_MS_MAX
    server.on('secureConnection', socket => this.#limitStranger(socket))
    return server
  }

  #limitStranger(socket: TLSSocket): void {
    const { clock } = this.#deps
    const check = (): void => {
      if (this.#caller(socket)?.uuid !== undefined) return
      if (this.#busy.has(socket)) timer = clock.after(STRANGER_MS_MAX, check)
      else socket.destroy()
    }
    let timer = clock.after(STRANGER_MS_MAX, check)
    socket.once('close', () => timer.cancel())
  }

  async #dispatch(request: IncomingMessage): Promise<unknown> {
    const name = request.url?.replace(/^\/v1\//, '') ?? ''
    const handler = this.#deps.handlers.get(name)
    if (request.method !== 'POST' || handler === undefined) {
      throw new ManagementError('REQUEST_INVALID', 'There is no such procedure')
    }
    const { procedure } = handler
    const caller = this.#caller(request.socket as TLSSocket)
    if (caller === undefined || (!procedure.open && caller.uuid === undefined)) {
      throw new ManagementError('PEER_REFUSED', 'The caller is not a member of this pool')
    }
    let body: unknown
    try {
      const limit = procedure.open ? OPEN_BODY_BYTES_MAX : BODY_BYTES_MAX
      body = procedure.request.parse(await readJson(request, limit))
    } catch (error) {
      throw new ManagementError('REQUEST_INVALID', (error as Error).message)
    }
    this.#busy.add(request.socket)
    try {
      return await handler.run(body, caller)
    } finally {
      this.#busy.delete(request.socket)
    }
  }

  #caller(socket: TLSSocket): Caller | undefined {
    let fingerprint = this.#fingerprints.get(socket)
    if (fingerprint === undefined) {
      const certificate = socket.getPeerX509Certificate()
      if (certificate === undefined) return undefined
      fingerprint = fingerprintOf(certificate)
      this.#fingerprints.set(socket, fingerprint)
    }
    const address = plainAddress(socket.remoteAddress ?? '')
    return {
      fingerprint,
      address,
      port: socket.remotePort,
      uuid: this.#deps.authenticate(fingerprint),
    }
  }
}

function send(response: ServerResponse, status: number, body: unknown): void {
  response.writeHead(status, { 'content-type': 'application/json' }).end(JSON.stringify(body))
}
