/** Both sides of the TLS handshake. A socket is handed on only when its peer has been verified. */

import { Socket, type TcpNetConnectOpts } from 'node:net'
import { connect, createServer, type Server, type TLSSocket } from 'node:tls'
import {
  type PeerCertificate,
  systemClock,
  type Timer,
  TLS_FAILURE,
  type TlsSettings,
} from '@ashlar/core'
import { TlsContext } from './context.ts'
import { openingOf, POOL_SERVER_NAME } from './first-record.ts'

/** Time from accepting a connection to the end of its handshake. */
export const HANDSHAKE_MS_MAX = 10_000
/** Unfinished handshakes of one listener. A further one evicts the oldest. */
export const HANDSHAKES_MAX = 1024

const SWITCHES = 'client.ssl and server.ssl, or secure-access on both machines'
const NO_POOL_TLS = 'check that these credentials are of its pool'
/** OpenSSL's errors for a first record that is not TLS. */
const NOT_TLS = /WRONG_VERSION_NUMBER|PACKET_LENGTH_TOO_LONG|UNKNOWN_PROTOCOL|HTTP_REQUEST/

interface OpenSslError extends NodeJS.ErrnoException {
  readonly reason?: string
}

export interface ConnectEvents {
  readonly verified: () => void
  /** The reason for the close that follows, if TLS is its cause. */
  readonly failed: (reason: string) => void
}

/** Never throws: if this machine's files are unusable, the socket closes with the reason. */
export function connectTls(
  target: TcpNetConnectOpts,
  settings: TlsSettings,
  events: ConnectEvents,
): Socket {
  const fail = (reason: string): void => events.failed(TLS_FAILURE + reason)
  let context: TlsContext
  try {
    context = TlsContext.of(settings, 'connect')
  } catch (error) {
    return new Socket().destroy(new Error(TLS_FAILURE + (error as Error).message))
  }
  const socket = connect({
    ...target,
    ...(settings.poolAuthority === true && { servername: POOL_SERVER_NAME }),
    secureContext: context.secureContext,
    // `verify` decides instead.
    rejectUnauthorized: false,
    checkServerIdentity: () => undefined,
  })
  let state: 'connecting' | 'handshake' | 'unconfirmed' | 'settled' = 'connecting'
  socket.once('connect', () => (state = 'handshake'))
  socket.once('secureConnect', () => {
    const verdict = context.verify(socket, 'connect')
    if ('problem' in verdict) {
      state = 'settled'
      fail(verdict.problem)
      socket.destroy()
      return
    }
    state = 'unconfirmed'
    socket.once('data', () => (state = 'settled'))
    events.verified()
  })
  const ended = (error?: OpenSslError): void => {
    if (state === 'handshake') {
      const cleartext = error?.reason === undefined || NOT_TLS.test(error.code ?? '')
      const check = settings.poolAuthority === true ? NO_POOL_TLS : `check its log, and ${SWITCHES}`
      const hint = `the server closed the handshake; ${check}`
      fail(cleartext ? hint : `the handshake failed: ${error.reason}`)
    } else if (state === 'unconfirmed') {
      // In TLS 1.3 the server judges the client's certificate after the client has finished.
      fail(`the server did not accept ${context.files.certificate}; its log has the reason`)
    }
    state = 'settled'
  }
  socket.on('error', ended).on('end', ended)
  return socket
}

export interface AcceptEvents {
  readonly verified: (socket: TLSSocket, certificate: PeerCertificate) => void
  readonly refused: (reason: string) => void
}

/** The handshakes of one listener, bounded in time and number. */
export class TlsAcceptor {
  /** By TCP socket, oldest first. */
  readonly #pending = new Map<Socket, { readonly events: AcceptEvents; readonly timer: Timer }>()
  /** They never listen; each runs the handshakes of one context. */
  readonly #servers = new WeakMap<TlsContext, Server>()

  accept(tcp: Socket, settings: TlsSettings, events: AcceptEvents): void {
    this.#begin(tcp, events)
    this.#handshake(tcp, settings)
  }

  /**
   * Accepts TLS of the pool's authority beside the port's usual way: TLS with `usual`, or else
   * cleartext. For cleartext, `tcp` is handed on paused, with its data so far in its buffer.
   */
  acceptEither(
    tcp: Socket,
    pool: TlsSettings,
    usual: TlsSettings | undefined,
    events: AcceptEvents & { readonly cleartext: () => void },
  ): void {
    this.#begin(tcp, events)
    let head = Buffer.alloc(0)
    const closed = (): void => this.#refuse(tcp, undefined)
    const received = (chunk: Buffer): void => {
      head = Buffer.concat([head, chunk])
      const opening = openingOf(head)
      if (opening === undefined) return
      tcp.off('data', received).off('close', closed).pause().unshift(head)
      if (opening === 'pool-tls') this.#handshake(tcp, pool)
      else if (usual !== undefined) this.#handshake(tcp, usual)
      // A GlusterFS client sends no server name.
      else if (opening === 'tls') this.#handshake(tcp, pool)
      else if (this.#finish(tcp) !== undefined) events.cleartext()
    }
    tcp.on('data', received).on('close', closed).resume()
  }

  close(): void {
    for (const tcp of this.#pending.keys()) this.#refuse(tcp, undefined)
  }

  #begin(tcp: Socket, events: AcceptEvents): void {
    const [oldest] = this.#pending.keys()
    if (oldest !== undefined && this.#pending.size >= HANDSHAKES_MAX)
      this.#refuse(oldest, 'too many unfinished handshakes')
    const timer = systemClock.after(HANDSHAKE_MS_MAX, () =>
      this.#refuse(tcp, 'the handshake timed out'),
    )
    this.#pending.set(tcp, { events, timer })
    tcp.on('error', () => {})
  }

  #handshake(tcp: Socket, settings: TlsSettings): void {
    let server: Server
    try {
      server = this.#serverFor(TlsContext.of(settings, 'accept'))
    } catch (error) {
      return this.#refuse(tcp, (error as Error).message)
    }
    server.emit('connection', tcp)
  }

  #serverFor(context: TlsContext): Server {
    const known = this.#servers.get(context)
    if (known !== undefined) return known
    // `verify` decides instead of `rejectUnauthorized`.
    const server = createServer({
      ...context.options,
      requestCert: true,
      rejectUnauthorized: false,
    })
    server.on('secureConnection', socket => {
      const verdict = context.verify(socket, 'accept')
      socket.on('error', () => {})
      if ('problem' in verdict) return this.#refuse(tcpOf(socket), verdict.problem)
      this.#finish(tcpOf(socket))?.verified(socket, verdict)
    })
    server.on('tlsClientError', (error: OpenSslError, socket) => {
      // Without a reason from OpenSSL the peer has merely disconnected, as a port check does.
      const cleartext = NOT_TLS.test(error.code ?? '')
      const hint = `the peer does not use TLS; check ${SWITCHES}`
      this.#refuse(tcpOf(socket), cleartext ? hint : error.reason)
    })
    this.#servers.set(context, server)
    return server
  }

  #refuse(tcp: Socket, reason: string | undefined): void {
    const events = this.#finish(tcp)
    tcp.destroy()
    if (reason !== undefined) events?.refused(reason)
  }

  #finish(tcp: Socket): AcceptEvents | undefined {
    const pending = this.#pending.get(tcp)
    this.#pending.delete(tcp)
    pending?.timer.cancel()
    return pending?.events
  }
}

/** The socket that a TLSSocket wraps. Node has no documented way to it. */
function tcpOf(socket: TLSSocket): Socket {
  const { _parent: tcp } = socket as unknown as { _parent: Socket }
  return tcp
}
