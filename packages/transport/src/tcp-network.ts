/**
 * The real network: TCP and unix sockets of node:net.
 *
 * `onread` directs each read into either the incomplete record or a scratch buffer. All sockets
 * share the scratch buffer, because its content is consumed synchronously. Small messages thus need
 * no allocation, and large ones no copy. With TLS, Node's streams carry the data instead.
 */

import {
  createServer,
  type OnReadOpts,
  type Server,
  Socket,
  type SocketConstructorOpts,
} from 'node:net'
import {
  type Address,
  type ConnectOptions,
  DEFAULT_KEEPALIVE,
  type Listener,
  type ListenOptions,
  type Network,
  type KeepaliveOptions,
  type PeerCertificate,
  type Stream,
  type StreamHandler,
  type TcpAddress,
  type TlsPaths,
  type TlsSettings,
} from '@ashlar/core'
import { CLOSED_BY_PEER } from './ending.ts'
import { plainHost } from './hosts.ts'
import { lookupLocalhost } from './localhost.ts'
import { credentialsTls, followCredentials } from './tls/credentials.ts'
import { secureAccess, withPaths } from './tls/files.ts'
import { type AcceptEvents, connectTls, TlsAcceptor } from './tls/handshake.ts'

/** More than a socket's receive buffer usually holds, so that one read empties it. */
const SCRATCH_BYTES = 1024 * 1024
/** Size of the first read on an accepted connection. Its handler sizes the later ones. */
const FIRST_BYTES = 512
/** As GlusterFS sets it (rpc/rpc-transport/socket/src/socket.c). */
const KEEPALIVE_IDLE_MS = 20_000
const LISTEN_BACKLOG = 1024

/** The undocumented handle behind a Node socket. */
interface HandleOwner {
  _handle: { readonly fd?: number; reading: boolean; readStop(): void } | null
}

/** System calls on the descriptor of a socket, as the package `sys` has them. */
export interface SocketCalls {
  /** Sets the keepalive options and user timeout. Node itself can set only the idle time. */
  setKeepalive(descriptor: number, keepalive: KeepaliveOptions): void
  /** Node's own `resetAndDestroy` refuses a TLS socket. */
  discardOnClose?(descriptor: number): void
  /** write(2): a count, or −errno. By Node's streams it takes three times as long. */
  write(descriptor: number, bytes: Buffer, length: number): number
}

interface Ends {
  readonly remote: Address
  readonly local: Address
}

class SocketStream implements Stream {
  readonly remote: Address
  readonly local: Address
  readonly #socket: Socket
  readonly #handler: StreamHandler
  readonly #calls: SocketCalls | undefined
  /** -1 until connected. Valid only until the socket is destroyed. */
  #descriptor: number
  #reason = 'closed'

  constructor(socket: Socket, handler: StreamHandler, ends: Ends, calls: SocketCalls | undefined) {
    const { remote, local } = ends
    this.#socket = socket
    this.#calls = calls
    this.#descriptor = descriptorOf(socket)
    this.#handler = handler
    this.remote = remote
    this.local = local
    socket.on('connect', () => {
      this.#descriptor = descriptorOf(socket)
    })
    socket.on('error', error => {
      this.#reason = reasonOf(error)
    })
    socket.on('end', () => {
      this.#reason = CLOSED_BY_PEER
      socket.destroy()
    })
    socket.on('close', () => handler.closed(this.#reason))
  }

  get isDialing(): boolean {
    // Node creates the socket only when it has resolved the name.
    return this.#socket.connecting && descriptorOf(this.#socket) >= 0
  }

  get queued(): number {
    return this.#socket.writableLength
  }

  write(chunks: readonly Buffer[]): void {
    const socket = this.#socket
    const last = chunks.length - 1
    if (last < 0 || socket.destroyed) return
    if (last > 0) {
      socket.cork()
      for (let i = 0; i < last; i++) socket.write(chunks[i] as Buffer)
    }
    socket.write(chunks[last] as Buffer, this.#onWritten)
    if (last > 0) socket.uncork()
  }

  writeNow(bytes: Buffer, length: number): number {
    if (this.#calls === undefined || this.#descriptor < 0) return 0
    if (this.#socket.destroyed || this.queued > 0) return 0
    // Ignore errors here; `write` will report them.
    return Math.max(0, this.#calls.write(this.#descriptor, bytes, length))
  }

  readonly #onWritten = (error?: Error | null): void => {
    // After a failure the system may still reference the buffers.
    // Node reports an earlier write's success even if the next one has already failed.
    if (error instanceof Error || this.#socket.errored !== null) return
    if (this.#socket.writableLength === 0 && !this.#socket.destroyed) this.#handler.drained()
  }

  pause(): void {
    this.#socket.pause()
  }

  resume(): void {
    this.#socket.resume()
  }

  close(): void {
    this.#socket.destroy()
  }

  discardOnClose(): void {
    const descriptor = descriptorOf(this.#socket)
    if (descriptor >= 0) this.#calls?.discardOnClose?.(descriptor)
  }

  setKeepalive(keepalive: KeepaliveOptions): void {
    const descriptor = 'path' in this.remote ? -1 : descriptorOf(this.#socket)
    if (descriptor >= 0) this.#calls?.setKeepalive(descriptor, keepalive)
  }
}

class TlsStream extends SocketStream {
  certificate: PeerCertificate | undefined

  /** Writing to the descriptor would bypass the encryption. */
  override writeNow(): number {
    return 0
  }
}

function descriptorOf(socket: Socket): number {
  return (socket as unknown as HandleOwner)._handle?.fd ?? -1
}

function addressOf(host: string | undefined, port: number | undefined, path: string): Address {
  return host === undefined || port === undefined ? { path } : { host: plainHost(host), port }
}

/**
 * Detects a TCP self-connection. When connecting to a local port with no listener, the kernel may
 * pick that same port as the source. The socket would then wait forever, and keep the brick from
 * binding its port.
 */
function isOwnPeer({ localAddress, localPort, remoteAddress, remotePort }: Socket): boolean {
  return localPort !== undefined && localPort === remotePort && localAddress === remoteAddress
}

/** A connection attempt to a name with several addresses fails with one error for each. */
function reasonOf(error: Error): string {
  if (!(error instanceof AggregateError)) return error.message
  return (error.errors as Error[]).map(each => each.message).join('; ')
}

/** Errors of binding `::` on a machine without IPv6. */
const NO_IPV6: ReadonlySet<string> = new Set(['EAFNOSUPPORT', 'EPROTONOSUPPORT', 'EADDRNOTAVAIL'])

/**
 * Creates a network for TCP and unix sockets, with its own scratch buffer. Without `calls`, dead
 * peers are detected only by the system's default timeouts. `own` replaces the files of every
 * outgoing TLS connection. A file of `credentials` is for secure volumes, and for TLS to glusterd.
 * Throws TlsError if that file is unusable. `secureManagement` overrides the file `secure-access`.
 */
export function tcpNetwork(
  calls?: SocketCalls,
  own: TlsPaths = {},
  credentials?: string,
  secureManagement?: boolean,
): Network {
  const holder = credentials === undefined ? () => undefined : followCredentials(credentials)
  const poolTls = credentials === undefined ? undefined : credentialsTls(credentials)
  const scratch = Buffer.allocUnsafeSlow(SCRATCH_BYTES)
  const first = scratch.subarray(0, FIRST_BYTES)

  function reading(handlerOf: () => StreamHandler | undefined): OnReadOpts {
    return {
      // Called again after every read.
      buffer: (() => {
        const handler = handlerOf()
        return handler === undefined ? first : (handler.target() ?? scratch)
      }) as unknown as OnReadOpts['buffer'],
      callback(length, buffer) {
        handlerOf()?.received(buffer as Buffer, length)
        return true
      },
    }
  }

  function connectSecurely(
    address: TcpAddress,
    handler: StreamHandler,
    settings: TlsSettings,
    localPort: number | undefined,
  ): Stream {
    let failure: string | undefined
    const target = {
      host: plainHost(address.host),
      port: address.port,
      ...(address.host === 'localhost' && { lookup: lookupLocalhost }),
    }
    const socket = connectTls(
      localPort === undefined ? target : { localPort, ...target },
      settings,
      {
        verified() {
          socket.setNoDelay(true).setKeepAlive(true, KEEPALIVE_IDLE_MS)
          deliver(socket, handler)
          handler.opened()
        },
        failed: reason => (failure = reason),
      },
    )
    const relay = relayTo(
      () => handler,
      reason => handler.closed(failure ?? reason),
    )
    return new TlsStream(socket, relay, { remote: address, local: { path: '' } }, calls)
  }

  function connect(address: Address, handler: StreamHandler, options?: ConnectOptions): Stream {
    if (options?.tls !== undefined && 'host' in address) {
      const settings = {
        ...withPaths(options.tls, own),
        ...(options.tls.poolAuthority === true && poolTls),
      }
      return connectSecurely(address, handler, settings, options.localPort)
    }
    const socket = new Socket({
      onread: reading(() => handler),
      // Set here because `connect` ignores these options.
      noDelay: true,
      keepAlive: true,
      keepAliveInitialDelay: KEEPALIVE_IDLE_MS,
    } as unknown as SocketConstructorOpts)
    const stream = new SocketStream(
      socket,
      handler,
      { remote: address, local: { path: '' } },
      calls,
    )
    socket.on('connect', () => {
      if (isOwnPeer(socket)) socket.resetAndDestroy()
      else handler.opened()
    })
    if ('path' in address) {
      socket.connect({ path: address.path })
    } else {
      socket.connect({
        host: plainHost(address.host),
        port: address.port,
        ...(address.host === 'localhost' && { lookup: lookupLocalhost }),
        ...(options?.localPort === undefined ? {} : { localPort: options.localPort }),
      })
    }
    return stream
  }

  /** The host `::` accepts IPv6 and IPv4, and stands for 0.0.0.0 on a machine without IPv6. */
  async function listen(
    address: Address,
    accept: (stream: Stream) => StreamHandler,
    options?: ListenOptions,
  ): Promise<Listener> {
    try {
      return await bind(address, accept, options)
    } catch (error) {
      const { code = '' } = error as NodeJS.ErrnoException
      if ('path' in address || address.host !== '::' || !NO_IPV6.has(code)) throw error
      return bind({ host: '0.0.0.0', port: address.port }, accept, options)
    }
  }

  function bind(
    address: Address,
    accept: (stream: Stream) => StreamHandler,
    options: ListenOptions | undefined,
  ): Promise<Listener> {
    const path = 'path' in address ? address.path : ''
    const server = createServer(
      {
        pauseOnConnect: true,
        noDelay: true,
        keepAlive: true,
        keepAliveInitialDelay: KEEPALIVE_IDLE_MS,
      },
      incoming => adopt(incoming),
    )
    const open = new Set<Socket>()
    const handshakes = new TlsAcceptor()

    function adoptTls(socket: Socket, certificate: PeerCertificate, ends: Ends): void {
      let handler: StreamHandler | undefined
      open.add(socket)
      const relay = relayTo(
        () => handler,
        reason => {
          open.delete(socket)
          handler?.closed(reason)
        },
      )
      const stream = new TlsStream(socket, relay, ends, calls)
      stream.certificate = certificate
      stream.setKeepalive(DEFAULT_KEEPALIVE)
      handler = accept(stream)
      deliver(socket.resume(), handler)
    }

    function adopt(incoming: Socket): void {
      // A connection that was already reset has no address and would pass for a unix socket peer,
      // which is trusted, while its data can still be read. Drop it.
      if (!('path' in address) && incoming.remoteAddress === undefined) {
        incoming.destroy()
        return
      }
      const remote = addressOf(incoming.remoteAddress, incoming.remotePort, path)
      const local = addressOf(incoming.localAddress, incoming.localPort, path)
      const tls = 'path' in address ? undefined : options?.tls?.()
      const pool = 'path' in address ? undefined : options?.poolTls?.()
      const events: AcceptEvents = {
        verified: (socket, certificate) => adoptTls(socket, certificate, { remote, local }),
        refused: reason => options?.refused?.(remote, reason),
      }
      if (pool !== undefined) {
        // The handle must not change its owner during the callback of its read.
        const cleartext = (): void => void setImmediate(adoptPeeked, incoming, { remote, local })
        return handshakes.acceptEither(incoming, pool, tls, { cleartext, ...events })
      }
      if (tls !== undefined) return handshakes.accept(incoming, tls, events)
      adoptCleartext(incoming, { remote, local })
    }

    /** For a socket whose first bytes Node's streams have read. */
    function adoptPeeked(incoming: Socket, ends: Ends): void {
      const { _handle: handle } = incoming as unknown as HandleOwner
      if (handle === null || !server.listening || incoming.writableEnded)
        return void incoming.destroy()
      const head: Buffer[] = []
      while (incoming.readableLength > 0) head.push(incoming.read() as Buffer)
      handle.readStop()
      handle.reading = false
      adoptCleartext(incoming, ends, Buffer.concat(head))
    }

    /** Accepted sockets cannot have `onread`, so a new Socket takes over the handle. */
    function adoptCleartext(incoming: Socket, ends: Ends, head?: Buffer): void {
      let handler: StreamHandler | undefined
      const { _handle: handle } = incoming as unknown as HandleOwner
      const socket = new Socket({
        handle,
        onread: reading(() => handler),
        manualStart: true,
      } as unknown as SocketConstructorOpts)
      open.add(socket)
      const relay = relayTo(
        () => handler,
        reason => {
          open.delete(socket)
          // Destroy the original socket too, so that the server's connection count drops.
          ;(incoming as unknown as HandleOwner)._handle = null
          incoming.destroy()
          handler?.closed(reason)
        },
      )
      const stream = new SocketStream(socket, relay, ends, calls)
      stream.setKeepalive(DEFAULT_KEEPALIVE)
      handler = accept(stream)
      if (head !== undefined && !socket.destroyed) handler.received(head, head.length)
      if (!socket.destroyed && !socket.isPaused()) socket.resume()
    }

    return new Promise((resolve, reject) => {
      server.once('error', reject)
      server.listen(
        'path' in address
          ? { path: address.path, backlog: LISTEN_BACKLOG }
          : { host: plainHost(address.host), port: address.port, backlog: LISTEN_BACKLOG },
        () => {
          server.off('error', reject)
          server.on('error', () => {})
          resolve({
            address: boundAddress(server, address),
            close() {
              handshakes.close()
              return closeServer(server, open)
            },
          })
        },
      )
    })
  }

  return {
    connect,
    listen,
    secureAccess: () => poolTls ?? secureAccess(secureManagement),
    credentials: holder,
  }
}

/** A handler that forwards to one that may not exist yet, and has its own `closed`. */
function relayTo(
  handlerOf: () => StreamHandler | undefined,
  closed: (reason: string) => void,
): StreamHandler {
  return {
    opened: () => {},
    target: () => handlerOf()?.target(),
    received: (buffer, length) => handlerOf()?.received(buffer, length),
    drained: () => handlerOf()?.drained(),
    closed,
  }
}

function deliver(socket: Socket, handler: StreamHandler): void {
  socket.on('data', (chunk: Buffer) => handler.received(chunk, chunk.length))
}

function boundAddress(server: Server, asked: Address): Address {
  const bound = server.address()
  if (bound === null || typeof bound === 'string' || 'path' in asked) return asked
  return { host: asked.host, port: bound.port }
}

function closeServer(server: Server, open: ReadonlySet<Socket>): Promise<void> {
  return new Promise(resolve => {
    server.close(() => resolve())
    for (const socket of open) socket.destroy()
  })
}
