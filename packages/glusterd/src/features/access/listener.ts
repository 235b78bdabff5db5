/**
 * ApiListener: serves the API over TLS while the definition has it enabled. It retries a port that
 * is taken, and picks up a renewed certificate without dropping connections.
 */

import type { Server, ServerOptions } from 'node:https'
import type { Socket } from 'node:net'
import { API_LIMITS } from '@ashlar/contract'
import { Mutex } from '@ashlar/core'
import type { FastifyInstance } from 'fastify'
import type { PoolContext } from '../../pool/context.ts'
import type { KeyPair } from '../../pool/transport/certificates.ts'
import type { ReplyOf } from '../../pool/transport/procedure.ts'
import { Periodic } from '../../system/periodic.ts'
import type { Gate } from '../shared/http.ts'
import { API_SETTINGS } from './api-settings.ts'
import { Credentials } from './credentials.ts'
import { type ExpiryNotice, expiryOf } from './expiry.ts'
import { NetworkGate } from './gate.ts'
import { API_LISTENER } from './procedures.ts'
import { discardIssuedCertificate, serverCertificate } from './server-certificate.ts'

const CHECK_INTERVAL_MS = 10_000
/** Lets the request that has disabled or moved the listener receive its reply. */
const CLOSE_GRACE_MS = 5_000
const HANDSHAKE_MS_MAX = 10_000

const SERVER_OPTIONS: ServerOptions = {
  minVersion: 'TLSv1.2',
  handshakeTimeout: HANDSHAKE_MS_MAX,
  headersTimeout: HANDSHAKE_MS_MAX,
  connectionsCheckingInterval: 1_000,
}

export type AppBuilder = (gate: Gate, https: ServerOptions) => Promise<FastifyInstance>

interface Listening {
  readonly app: FastifyInstance
  readonly port: number
  readonly sockets: ReadonlySet<Socket>
  pair: KeyPair
}

export class ApiListener {
  readonly #pool: PoolContext
  readonly #build: AppBuilder
  readonly #credentials: Credentials
  readonly #gate: Gate
  readonly #mutex = new Mutex()
  readonly #periodic: Periodic
  #listening: Listening | undefined
  #stopped = false

  constructor(pool: PoolContext, build: AppBuilder) {
    this.#pool = pool
    this.#build = build
    this.#credentials = new Credentials(pool.env)
    this.#gate = new NetworkGate(
      pool.env.clock,
      this.#credentials,
      name => this.#pool.state.volume(name)?.id,
    )
    this.#periodic = new Periodic(pool.env, 'the API listener', CHECK_INTERVAL_MS, async () => {
      const { failure } = await this.reconcile()
      if (failure !== undefined) throw new Error(failure)
    })
  }

  start(): void {
    const { state, revocations } = this.#pool
    const follow = (): void => {
      this.#credentials.follow(revocations.enforced)
      this.#periodic.wake()
    }
    state.on('change', follow)
    follow()
  }

  async stop(): Promise<void> {
    this.#stopped = true
    await this.#periodic.stop()
    await this.#mutex.run(() => this.#close(this.#listening, 0))
  }

  /** After a failure, the previous port and certificate stay in use. */
  reconcile(): Promise<ReplyOf<typeof API_LISTENER>> {
    return this.#mutex.run(async () => {
      const failure = await this.#match().then(
        () => undefined,
        (error: Error) => error.message,
      )
      const address = this.#pool.settings.apiAddress
      return { listening: this.#listening !== undefined, address, failure, expiry: this.expiry }
    })
  }

  /** Of the certificate in use. An expired one stays in use, because the operator has no other. */
  get expiry(): ExpiryNotice | undefined {
    const { env, state } = this.#pool
    const file = API_SETTINGS.read(state.definition).certificate?.certFile
    if (file === undefined || this.#listening === undefined) return undefined
    return expiryOf(env.clock, file, this.#listening.pair.cert)
  }

  async #match(): Promise<void> {
    const api = API_SETTINGS.read(this.#pool.revocations.enforced)
    const current = this.#listening
    if (this.#stopped) return
    if (api.authority === undefined) discardIssuedCertificate(this.#pool)
    const pair = api.enabled ? await serverCertificate(this.#pool, api) : undefined
    if (pair === undefined || current?.port !== api.port) {
      this.#listening = pair === undefined ? undefined : await this.#open(api.port, pair)
      void this.#close(current, CLOSE_GRACE_MS)
    } else if (pair.cert !== current.pair.cert) {
      const server = current.app.server as unknown as Server
      server.setSecureContext({ ...SERVER_OPTIONS, ...pair })
      current.pair = pair
    }
  }

  async #open(port: number, pair: KeyPair): Promise<Listening> {
    const { env, settings } = this.#pool
    const app = await this.#build(this.#gate, { ...SERVER_OPTIONS, ...pair })
    const host = settings.apiAddress ?? settings.bindAddress
    const sockets = limitConnections(app)
    try {
      await app.listen({ port, host: host ?? '::' }).catch((error: NodeJS.ErrnoException) => {
        const withoutIpv6 = host === undefined && error.code === 'EAFNOSUPPORT'
        if (withoutIpv6) return app.listen({ port, host: '0.0.0.0' })
        throw error
      })
    } catch (error) {
      await app.close()
      throw error
    }
    env.log.info('serving the API over TLS', { port })
    return { app, port, pair, sockets }
  }

  /** Stops accepting immediately. Streams never end by themselves, so they are cut. */
  async #close(listening: Listening | undefined, graceMs: number): Promise<void> {
    if (listening === undefined) return
    const { env } = this.#pool
    const cut = env.clock.after(graceMs, () => {
      for (const socket of listening.sockets) socket.destroy()
    })
    await listening.app.close().catch((error: Error) => {
      env.log.warning('cannot close the API listener', { reason: error.message })
    })
    cut.cancel()
  }
}

/** Returns the open connections. One address cannot use up all of them. */
function limitConnections({ server }: FastifyInstance): Set<Socket> {
  const sockets = new Set<Socket>()
  server.maxConnections = API_LIMITS.connections
  server.on('connection', socket => {
    const same = [...sockets].filter(other => other.remoteAddress === socket.remoteAddress)
    if (same.length >= API_LIMITS.connectionsPerAddress) return void socket.destroy()
    sockets.add(socket)
    socket.once('close', () => sockets.delete(socket))
  })
  return sockets
}
