/**
 * PoolClient: calls to the pool API of other servers. No request is sent before the TLS handshake
 * has shown the key that the caller expects.
 */

import { Agent } from 'node:https'
import type { Duplex } from 'node:stream'
import { connect, type TLSSocket } from 'node:tls'
import { errorBody, ManagementError } from '@ashlar/contract'
import type { Clock, Random } from '@ashlar/core'
import { isPortTaken, PRIVILEGED_PORT_ATTEMPTS, randomPrivilegedPort } from '@ashlar/transport'
import { fingerprintOf } from './certificates.ts'
import { httpsUrl, type JsonReply, postJson } from './https-json.ts'
import type { Credentials, ServerIdentity } from './identity.ts'
import type { Procedure, ReplyOf, RequestOf } from './procedure.ts'

const CONNECT_MS_MAX = 5_000
const IDLE_CONNECTIONS_MAX = 2

/** The server did not reply. The call may or may not have run. */
export class UnreachableError extends Error {
  override name = 'UnreachableError'
}

export interface Target {
  readonly host: string
  readonly fingerprint: string
}

export interface CallOptions {
  readonly timeoutMs: number
  readonly signal?: AbortSignal | undefined
  /** Connect from a port below 1024, if this process may bind one. */
  readonly privilegedPort?: boolean
}

export interface PoolClientDeps {
  readonly clock: Clock
  readonly random: Random
  readonly identity: ServerIdentity
  readonly port: number
  /** Source address of all connections; undefined lets the kernel choose. */
  readonly localAddress: string | undefined
}

interface Connection {
  readonly socket: TLSSocket
  readonly fingerprint: string
}

export class PoolClient {
  readonly #deps: PoolClientDeps
  readonly #agents = new Map<string, Agent>()
  /** The key that the connections of `#agents` were opened with. */
  #credentials: Credentials | undefined

  constructor(deps: PoolClientDeps) {
    this.#deps = deps
  }

  /** Connects to an unknown server and returns its key. Rejects with UnreachableError. */
  async identify(host: string): Promise<Target> {
    const { socket, fingerprint } = await this.#connect(host, await this.#currentCredentials())
    socket.destroy()
    return { host, fingerprint }
  }

  /** Rejects with the callee's ManagementError, or with UnreachableError. */
  async call<P extends Procedure>(
    target: Target,
    procedure: P,
    request: RequestOf<P>,
    options: CallOptions,
  ): Promise<ReplyOf<P>> {
    const { clock, port } = this.#deps
    const credentials = await this.#currentCredentials()
    const privileged = options.privilegedPort === true
    const agent = privileged
      ? pinnedTo(target, () => this.#connectAsRoot(target.host, credentials))
      : this.#agent(target, credentials)
    const url = `${httpsUrl(target.host, port)}/v1/${procedure.name}`
    let reply: JsonReply
    try {
      reply = await postJson({ clock, url, agent, body: request, ...options })
    } catch (error) {
      throw new UnreachableError(`${target.host}: ${(error as Error).message}`, { cause: error })
    } finally {
      if (privileged) agent.destroy()
    }
    if (reply.status === 200) return procedure.reply.parse(reply.body) as ReplyOf<P>
    const { code, message } = errorBody.parse(reply.body)
    throw new ManagementError(code, message)
  }

  /** An idle connection to an address that the server has left would make the next call time out. */
  dropIdle({ host, fingerprint }: Target): void {
    const idle = this.#agents.get(`${host} ${fingerprint}`)?.freeSockets ?? {}
    for (const socket of Object.values(idle).flat()) socket?.destroy()
  }

  close(): void {
    for (const agent of this.#agents.values()) agent.destroy()
    this.#agents.clear()
  }

  async #currentCredentials(): Promise<Credentials> {
    const credentials = await this.#deps.identity.credentials()
    if (credentials !== this.#credentials) this.close()
    this.#credentials = credentials
    return credentials
  }

  #agent(target: Target, credentials: Credentials): Agent {
    const { host, fingerprint } = target
    return this.#agents.getOrInsertComputed(`${host} ${fingerprint}`, () =>
      pinnedTo(target, () => this.#connect(host, credentials)),
    )
  }

  async #connectAsRoot(host: string, credentials: Credentials): Promise<Connection> {
    for (let attempts = PRIVILEGED_PORT_ATTEMPTS; ; attempts--) {
      try {
        return await this.#connect(host, credentials, randomPrivilegedPort(this.#deps.random))
      } catch (error) {
        const { message } = error as Error
        if (message === 'EACCES') return this.#connect(host, credentials)
        if (attempts === 1 || !isPortTaken(message)) throw error
      }
    }
  }

  #connect(host: string, { cert, key }: Credentials, localPort?: number): Promise<Connection> {
    const { clock, port, localAddress } = this.#deps
    return new Promise((resolve, reject) => {
      // Certificates are self-signed; the caller compares the fingerprint instead of a chain.
      const tls = { cert, key, rejectUnauthorized: false, minVersion: 'TLSv1.3' } as const
      const source = {
        ...(localAddress !== undefined && { localAddress }),
        ...(localPort !== undefined && { localPort }),
      }
      const socket = connect({ host, port, ...tls, ...source }).setNoDelay(true)
      const fail = (reason: string): void => {
        timer.cancel()
        socket.destroy()
        reject(new UnreachableError(reason))
      }
      const timer = clock.after(CONNECT_MS_MAX, () => fail('connection timed out'))
      socket.on('error', (error: NodeJS.ErrnoException) => fail(error.code ?? error.message))
      socket.once('secureConnect', () => {
        const certificate = socket.getPeerX509Certificate()
        if (certificate === undefined) return fail('it presents no certificate')
        timer.cancel()
        resolve({ socket, fingerprint: fingerprintOf(certificate) })
      })
    })
  }
}

function pinnedTo({ fingerprint }: Target, open: () => Promise<Connection>): Agent {
  return new PinnedAgent(async () => {
    const connection = await open()
    if (connection.fingerprint === fingerprint) return connection.socket
    connection.socket.destroy()
    throw new Error('it presents a different key than the server that joined the pool')
  })
}

/** Keeps connections alive, and hands one to a request only after `open` has verified it. */
class PinnedAgent extends Agent {
  readonly #open: () => Promise<Duplex>

  constructor(open: () => Promise<Duplex>) {
    super({ keepAlive: true, maxFreeSockets: IDLE_CONNECTIONS_MAX })
    this.#open = open
  }

  override createConnection(
    _options: unknown,
    callback?: (error: Error | null, socket: Duplex) => void,
  ): undefined {
    this.#open().then(
      socket => callback?.(null, socket),
      (error: Error) => callback?.(error, undefined as never),
    )
  }
}
