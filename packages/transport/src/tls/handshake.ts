/** Both sides of the TLS handshake. A socket is handed on only when its peer has been verified. */

import { Socket, type TcpNetConnectOpts } from 'node:net'
import { connect, createServer, type Server, type TLSSocket } from 'node:tls'
import { systemClock, type Timer, TLS_FAILURE, type TlsSettings } from '@ashlar/core'
import { TlsContext } from './context.ts'

/** Time from accepting a connection to the end of its handshake. */
export const HANDSHAKE_MS_MAX = 10_000
/** Unfinished handshakes of one listener. A further one evicts the oldest. */
export const HANDSHAKES_MAX = 1024

const SWITCHES = 'client.ssl and server.ssl, or secure-access on both machines'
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
    secureContext: context.secureContext,
    // `verify` decides instead.
    rejectUnauthorized: false,
    checkServerIdentity: () => undefined,
  })
  let state: 'connecting' | 'handshake' | 'unconfirmed' | 'settled' = 'connecting'
  socket.once('connect', () => (state = 'handshake'))
  socket.once('secureConnect', () => {
    const verdict = context.verify(socket)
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
      const hint = `the server closed the handshake; check its log, and ${SWITCHES}`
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
  readonly verified: (socket: TLSSocket, peerName: string) => void
  readonly refused: (reason: string) => void
}

/** The handshakes of one listener, bounded in time and number. */
export class TlsAcceptor {
  /** By TCP socket, oldest first. */
  readonly #pending = new Map<Socket, { readonly events: AcceptEvents; readonly timer: Timer }>()
  /** They never listen; each runs the handshakes of one context. */
  readonly #servers = new WeakMap<TlsContext, Server>()

  accept(tcp: Socket, settings: TlsSettings, events: AcceptEvents): void {
    let server: Server
    try {
      server = this.#serverFor(TlsContext.of(settings, 'accept'))
    } catch (error) {
      tcp.destroy()
      events.refused((error as Error).message)
      return
    }
    const [oldest] = this.#pending.keys()
    if (oldest !== undefined && this.#pending.size >= HANDSHAKES_MAX)
      this.#refuse(oldest, 'too many unfinished handshakes')
    const timer = systemClock.after(HANDSHAKE_MS_MAX, () =>
      this.#refuse(tcp, 'the handshake timed out'),
    )
    this.#pending.set(tcp, { events, timer })
    tcp.on('error', () => {})
    server.emit('connection', tcp)
  }

  close(): void {
    for (const tcp of this.#pending.keys()) this.#refuse(tcp, undefined)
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
      const verdict = context.verify(socket)
      socket.on('error', () => {})
      if ('problem' in verdict) return this.#refuse(tcpOf(socket), verdict.problem)
      this.#finish(tcpOf(socket))?.verified(socket, verdict.name)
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
