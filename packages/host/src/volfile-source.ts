/**
 * VolfileSource: supplies a process's volfile and its changes, from a file or from glusterd over a
 * management connection that stays open for the life of the process.
 */

import { readFileSync } from 'node:fs'
import {
  addressText,
  decodeEditedText,
  DEFAULT_KEEPALIVE,
  Dict,
  type Env,
  Errno,
  errnoFromName,
  errnoText,
  extensionKey,
  haltOnAssertion,
  OF_MANAGEMENT,
  parseVolfile,
  type RefusedClient,
  type TcpAddress,
  TLS_FAILURE,
  TLS_FAILURES_MAX,
  type UnixAddress,
} from '@ashlar/core'
import { isFailure, RpcClient } from '@ashlar/transport'
import {
  callbackProgram,
  handshakeProgram,
  MANAGEMENT_CREDENTIAL,
  portmapProgram,
} from '@ashlar/wire'
import { VolfileServers } from './volfile-servers.ts'

/** The supported op-versions: GlusterFS 3.x to 11.x. */
const OP_VERSION_MIN = 1
const OP_VERSION_MAX = 110_000
/** An operation of EVENT_NOTIFY that GlusterFS does not have, and that its glusterd rejects. */
const OWN_EVENT = 1000
const SECURE_ACCESS_HINT =
  'If the server has /var/lib/glusterd/secure-access, this client needs it too'
/** A server that accepts the connection and stays silent for this long is left for the next one. */
const PING_TIMEOUT_MS = 20_000
/** A server has this long to deliver a newer volfile, and a new volfile this long to take effect. */
const NEXT_SERVER_MS = 3000

/** In the xdata of GETSPEC: the caller is a server's own process, and uses the server's certificate. */
export const SERVER_PROCESS_KEY = extensionKey('server-process', OF_MANAGEMENT)
/** In the xdata of a failed GETSPEC. */
export const REFUSAL_KEY = extensionKey('refusal', OF_MANAGEMENT)
/** In a brick's EVENT_NOTIFY: the address of a client that it has refused, and what that client lacks. */
export const REFUSED_HOST_KEY = extensionKey('refused-host', OF_MANAGEMENT)
export const REFUSED_LACKS_KEY = extensionKey('refused-lacks', OF_MANAGEMENT)

export interface VolfileListener {
  /** The volfile, at first and whenever its text has changed. */
  volfile(text: string): void
  /** No volfile is available: permanently (`final`), or until a server is reachable. */
  failed(reason: string, final: boolean, errno?: Errno): void
}

export interface VolfileSource {
  /** The host of the server that is in use, if there is one. */
  readonly host?: string | undefined
  readonly servers?: readonly (TcpAddress | UnixAddress)[]
  start(listener: VolfileListener): void
  stop(): void
  /** The volfile is outdated, so the server in use may be cut off from its pool. */
  tryNextServer?(): void
  /** See `ProcessInfo.newestVolfile`. */
  newest(): Promise<string | undefined>
}

/** A file, read once. It may be written by hand, so all its volumes must form one graph. */
export class FileVolfileSource implements VolfileSource {
  readonly #path: string
  #text: string | undefined

  constructor(path: string) {
    this.#path = path
  }

  start(listener: VolfileListener): void {
    try {
      this.#text = decodeEditedText(readFileSync(this.#path))
      parseVolfile(this.#text, { requireOneGraph: true })
      listener.volfile(this.#text)
    } catch (error) {
      const { code = '', message } = error as NodeJS.ErrnoException
      listener.failed(`${this.#path} cannot be read: ${message}`, true, errnoFromName(code))
    }
  }

  stop(): void {}

  async newest(): Promise<string | undefined> {
    return this.#text
  }
}

export type ServiceGraph = 'uncached' | 'check'

export interface ServerSourceOptions {
  readonly env: Env
  /** Tried in this order, repeatedly. Clients also try the pool members that a server lists. */
  readonly servers: readonly (TcpAddress | UnixAddress)[]
  /** Attempts per server for the first volfile. Default: unlimited. */
  readonly attempts?: number | undefined
  /** `VOLUME` for clients, `VOLUME.HOST.PATH` for bricks. */
  readonly volfileId: string
  /** Requests a service's graph of that volume. A glusterd that lacks it replies ENOENT. */
  readonly graph?: ServiceGraph | undefined
  readonly brickName?: string | undefined
  /** For a process that glusterd runs with the volfile of a mount. See SERVER_PROCESS_KEY. */
  readonly serverProcess?: boolean
  /** Called on each new connection, after GETSPEC has been sent. */
  readonly connected?: () => void
}

export class ServerVolfileSource implements VolfileSource {
  readonly #options: ServerSourceOptions
  readonly #client: RpcClient
  #listener: VolfileListener | undefined
  readonly #servers: VolfileServers
  /** The current connection has delivered a volfile. */
  #served = false
  #tries = 0
  #tlsFailures = 0
  #text: string | undefined
  /** The current disconnection has been reported. */
  #disconnectReported = false
  #fetching = false
  #fetchAgain = false
  #staysUntil = 0

  constructor(options: ServerSourceOptions) {
    this.#options = options
    this.#servers = new VolfileServers(options.servers)
    this.#client = new RpcClient({
      env: options.env,
      name: 'glusterd',
      address: () => this.#nextServer(),
      tls: () => options.env.network.secureAccess?.(),
      // The glusterd of another server can recognize root only by this port.
      privilegedPort: () => true,
      fallsBackToAnyPort: true,
      pingTimeoutMs: PING_TIMEOUT_MS,
      // The connection is idle: only keepalive probes detect a server that lost power.
      keepalive: () => DEFAULT_KEEPALIVE,
      connected: () => {
        this.#disconnectReported = false
        this.#fetching = false
        this.#scheduleFetch()
        options.connected?.()
      },
      disconnected: reason => {
        // A glusterd with `secure-access` closes a cleartext connection at its first request.
        const cleartext = options.env.network.secureAccess?.() === undefined
        const suspect = cleartext && this.#fetching && this.#text === undefined
        this.#fetching = false
        this.#unreached(suspect ? `${reason}. ${SECURE_ACCESS_HINT}` : reason)
      },
      callback: (program, procedure) => {
        if (
          program === callbackProgram.number &&
          procedure === callbackProgram.procedures.FETCHSPEC.num
        )
          this.#scheduleFetch()
      },
    })
  }

  get servers(): readonly (TcpAddress | UnixAddress)[] {
    return this.#servers.all
  }

  get host(): string | undefined {
    const { address } = this.#client
    return address !== undefined && 'host' in address ? address.host : undefined
  }

  start(listener: VolfileListener): void {
    this.#listener = listener
    this.#client.start()
  }

  stop(): void {
    this.#client.stop()
  }

  tryNextServer(): void {
    const now = this.#options.env.clock.monotonic()
    if (now < this.#staysUntil) return
    this.#staysUntil = now + NEXT_SERVER_MS
    this.#served = false
    this.#client.reconnect('now')
  }

  /** Fetches the current volfile, passing it to the listener first. Undefined if that fails. */
  async newest(): Promise<string | undefined> {
    return (await this.#fetch()) ? this.#text : undefined
  }

  /** Registers a brick's port with glusterd's portmap. */
  async signIn(brick: string, port: number): Promise<boolean> {
    const reply = await this.#client.call(portmapProgram, portmapProgram.procedures.SIGNIN, {
      brick,
      port,
      pid: process.pid,
    })
    return !isFailure(reply) && reply.ret === 0
  }

  async signOut(brick: string, port: number): Promise<void> {
    await this.#client.call(portmapProgram, portmapProgram.procedures.SIGNOUT, {
      brick,
      port,
      rdmaPort: 0,
    })
  }

  /** For health. A glusterd of an earlier release ignores the report. */
  reportRefusal({ host, lacks }: RefusedClient): void {
    const dict = new Dict()
      .setString('volfile-key', this.#options.volfileId)
      .setString(REFUSED_HOST_KEY, host)
      .setString(REFUSED_LACKS_KEY, lacks)
    const { EVENT_NOTIFY } = handshakeProgram.procedures
    this.#client.cast(
      handshakeProgram,
      EVENT_NOTIFY,
      { op: OWN_EVENT, dict },
      MANAGEMENT_CREDENTIAL,
    )
  }

  /** A server that delivered a volfile is tried once more before the next one. */
  #nextServer(): TcpAddress | UnixAddress {
    const server = this.#served ? this.#servers.current : this.#servers.next()
    this.#served = false
    this.#tries += 1
    return server
  }

  #unreached(reason: string): void {
    const { attempts, servers } = this.#options
    this.#tlsFailures = reason.startsWith(TLS_FAILURE) ? this.#tlsFailures + 1 : 0
    const exhausted = attempts !== undefined && this.#tries >= attempts * servers.length
    const refused = this.#tlsFailures >= TLS_FAILURES_MAX * servers.length
    const final = this.#text === undefined && (exhausted || refused)
    if (this.#disconnectReported && !final) return
    this.#disconnectReported = true
    this.#listener?.failed(`${this.#serverText()} is not reached: ${reason}`, final)
  }

  #scheduleFetch(): void {
    if (this.#fetching) {
      this.#fetchAgain = true
      return
    }
    this.#fetching = true
    this.#fetch().then(
      () => {
        this.#fetching = false
        if (this.#fetchAgain) {
          this.#fetchAgain = false
          this.#scheduleFetch()
        }
      },
      (error: unknown) => {
        this.#fetching = false
        haltOnAssertion(this.#options.env, error)
        this.#listener?.failed(String(error), false)
      },
    )
  }

  /** Sends GETSPEC. Returns true if `#text` is now current. */
  async #fetch(): Promise<boolean> {
    const { volfileId, graph, brickName } = this.#options
    const key = graph === undefined ? volfileId : `+${graph}/${volfileId}`
    const xdata = new Dict()
      .setInt('min-op-version', OP_VERSION_MIN)
      .setInt('max-op-version', OP_VERSION_MAX)
    if (brickName !== undefined) xdata.setString('brick_name', brickName)
    if (this.#options.serverProcess === true) xdata.setInt(SERVER_PROCESS_KEY, 1)
    const reply = await this.#client.call(handshakeProgram, handshakeProgram.procedures.GETSPEC, {
      flags: 1,
      key,
      xdata,
    })
    if (isFailure(reply)) return false // `disconnected` has reported the failure.
    if (reply.ret < 0) {
      // glusterd returns ENOENT for both a stopped and a missing volume.
      const missing = reply.errno === Errno.ENOENT && brickName === undefined
      const outdated = key.startsWith('+') ? ', or glusterd was not restarted after an upgrade' : ''
      const absence = /^\/?snaps\/[^/]+\//.test(key)
        ? "there is no such snapshot, or it is not activated. See 'gluster snapshot activate'"
        : `there is no such volume, or it is not started${outdated}`
      const why = missing
        ? absence
        : (reply.xdata?.getString(REFUSAL_KEY) ?? errnoText(reply.errno))
      this.#listener?.failed(
        `no volfile for '${key}' from ${this.#serverText()}: ${why}`,
        this.#text === undefined,
        reply.errno,
      )
      // A fallback server may have left the pool, and would never announce a change.
      if (this.#text !== undefined && !this.#served && this.#servers.count > 1)
        this.#client.reconnect('later')
      return false
    }
    this.#served = true
    this.#client.settled()
    // A brick registers its port with the glusterd of its own server, and must not use another.
    if (brickName === undefined) this.#servers.learn(reply.xdata)
    if (reply.spec === this.#text) return true
    if (this.#text !== undefined)
      this.#staysUntil = this.#options.env.clock.monotonic() + NEXT_SERVER_MS
    this.#text = reply.spec
    this.#listener?.volfile(reply.spec)
    return true
  }

  #serverText(): string {
    const { address } = this.#client
    return address === undefined ? 'glusterd' : addressText(address)
  }
}
