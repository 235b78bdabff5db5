/**
 * PoolClient: calls to the pool API of other servers. No request is sent before the TLS handshake
 * has shown the key that the caller expects.
 */

import { Agent } from 'node:https'
import type { Duplex } from 'node:stream'
import { connect, type TLSSocket } from 'node:tls'
import { errorBody, ManagementError } from '@ashlar/contract'
import type { Clock } from '@ashlar/core'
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
}

export interface PoolClientDeps {
  readonly clock: Clock
  readonly identity: ServerIdentity
  readonly port: number
  /** Source address of all connections; undefined lets the kernel choose. */
  readonly localAddress: string | undefined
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
    const agent = this.#agent(target, await this.#currentCredentials())
    const url = `${httpsUrl(target.host, port)}/v1/${procedure.name}`
    let reply: JsonReply
    try {
      reply = await postJson({ clock, url, agent, body: request, ...options })
    } catch (error) {
      throw new UnreachableError(`${target.host}: ${(error as Error).message}`, { cause: error })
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

  #agent({ host, fingerprint }: Target, credentials: Credentials): Agent {
    const key = `${host} ${fingerprint}`
    const agent =
      this.#agents.get(key) ??
      new PinnedAgent(async () => {
        const connection = await this.#connect(host, credentials)
        if (connection.fingerprint === fingerprint) return connection.socket
        connection.socket.destroy()
        throw new Error('it presents a different key than the server that joined the pool')
      })
    this.#agents.set(key, agent)
    return agent
  }

  #connect(
    host: string,
    { cert, key }: Credentials,
  ): Promise<{ socket: TLSSocket; fingerprint: string }> {
    const { clock, port, localAddress } = this.#deps
    return new Promise((resolve, reject) => {
      // Certificates are self-signed; the caller compares the fingerprint instead of a chain.
      const tls = { cert, key, rejectUnauthorized: false, minVersion: 'TLSv1.3' } as const
      const source = localAddress === undefined ? {} : { localAddress }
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
