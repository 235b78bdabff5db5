/**
 * Network: the byte stream interface. `transport` implements it with TCP and unix sockets; tests
 * use a simulation.
 *
 * A stream calls its handler directly, without events or promises, because it is on the path of
 * every message.
 */

/** GlusterFS's management port. */
export const GLUSTERD_PORT = 24_007

export interface TcpAddress {
  readonly host: string
  readonly port: number
}

export interface UnixAddress {
  readonly path: string
}

export type Address = TcpAddress | UnixAddress

/** `host:port`, or the path of a unix socket. */
export function addressText(address: Address): string {
  return 'path' in address ? address.path : `${address.host}:${address.port}`
}

export interface StreamHandler {
  /** The connection is established (connecting side only). */
  opened(): void
  /**
   * A buffer to receive the next bytes into, to avoid copying a large record; undefined for any.
   */
  target(): Buffer | undefined
  /**
   * The first `length` bytes of `buffer` have arrived. Unless `target` returned `buffer`, they are
   * valid only during the call.
   */
  received(buffer: Buffer, length: number): void
  /** All that was written has been handed to the system. */
  drained(): void
  /** Called exactly once, for any reason, including a failed connect or a call of `close`. */
  closed(reason: string): void
}

/** TCP user timeout and keepalive settings, in seconds; see tcp(7). */
export interface KeepaliveOptions {
  /** TCP_USER_TIMEOUT: how long sent data may stay unacknowledged. 0: about 15 minutes. */
  readonly unacknowledged: number
  /** Idle time before the first probe. */
  readonly idle: number
  /** Between two probes. */
  readonly interval: number
  /** Number of unanswered probes that close the connection. */
  readonly probes: number
}

/** GlusterFS's (rpc/rpc-transport/socket/src/socket.c, xlators/protocol/server/src/server.c). */
export const DEFAULT_KEEPALIVE: KeepaliveOptions = {
  unacknowledged: 42,
  idle: 20,
  interval: 2,
  probes: 9,
}

/** The PEM files for TLS. A path that is absent stands for the machine's default file. */
export interface TlsPaths {
  readonly certificateFile?: string | undefined
  readonly keyFile?: string | undefined
  readonly authoritiesFile?: string | undefined
}

/** GlusterFS's TLS settings. */
export interface TlsSettings extends TlsPaths {
  /** A directory of hashed revocation lists. Only the accepting side checks them. */
  readonly revocationDirectory?: string | undefined
  readonly dhParametersFile?: string | undefined
  readonly ciphers?: string | undefined
  readonly curve?: string | undefined
  /** Maximum number of intermediate authorities in the peer's chain. */
  readonly depth: number
  /** The pool is the authority. A connecting side then accepts only the certificate of a server. */
  readonly poolAuthority?: boolean | undefined
}

/** The verified certificate of a peer. */
export interface PeerCertificate {
  /** The first common name of the subject. */
  readonly name: string
  /** SHA-256 of the certificate. */
  readonly fingerprint: string
  /** Why its open connection must end, by the present time and the accepting side's present files. */
  readonly recheck: (settings: TlsSettings) => string | undefined
  /** Set if the pool's authority has issued it. */
  readonly poolRole: 'server' | 'client' | undefined
}

/** Starts the reason for a closed connection if TLS is the cause. */
export const TLS_FAILURE = 'TLS: '
/** TLS failures in a row that count as a refusal. A single one may be a server that is exiting. */
export const TLS_FAILURES_MAX = 3

export interface Stream {
  /** Set with TLS, on the accepting side. */
  readonly certificate?: PeerCertificate | undefined
  /** The peer: a TCP address, or the path of the unix socket that was connected to. */
  readonly remote: Address
  readonly local: Address
  /** The SYN has been sent, and has no reply yet. False while the name is resolved, and during the TLS handshake. */
  readonly isDialing?: boolean
  /** Bytes written and not yet handed to the system. */
  readonly queued: number
  /** Sends the chunks in order. They must not be changed until they are sent. */
  write(chunks: readonly Buffer[]): void
  /**
   * Writes as many of the first `length` bytes as the socket accepts synchronously, and returns the
   * count: 0 while other data is queued. Does not call the handler. Absent if `write` is as cheap.
   */
  writeNow?(bytes: Buffer, length: number): number
  /** Stops delivery, which applies backpressure once the sender's window is full. */
  pause(): void
  resume(): void
  /** Closes immediately; queued data may be lost. */
  close(): void
  /** Makes `close` discard what the peer has not received. The system would keep sending it for minutes. */
  discardOnClose?(): void
  /** Absent if the peer is in the same process or on the same machine. */
  setKeepalive?(keepalive: KeepaliveOptions): void
}

export interface Listener {
  /** With the port that the system chose when 0 was asked for. */
  readonly address: Address
  close(): Promise<void>
}

export interface ConnectOptions {
  /** Local port to bind to; any when absent. */
  readonly localPort?: number | undefined
  /** Use TLS. The handler gets `opened` once the peer's certificate has been verified. */
  readonly tls?: TlsSettings | undefined
}

export interface ListenOptions {
  /** Called for each TCP connection. With settings, only a peer that passes TLS is accepted. */
  readonly tls?: (() => TlsSettings | undefined) | undefined
  /** Called for each TCP connection. With settings, TLS of the pool's authority is accepted too. */
  readonly poolTls?: (() => TlsSettings | undefined) | undefined
  /** A peer has failed the TLS handshake. */
  readonly refused?: (remote: Address, reason: string) => void
}

export interface Network {
  /** Starts connecting. The handler gets `opened` or `closed`. */
  connect(address: Address, handler: StreamHandler, options?: ConnectOptions): Stream
  /** Rejects with a Node-style error if the address cannot be bound. */
  listen(
    address: Address,
    accept: (stream: Stream) => StreamHandler,
    options?: ListenOptions,
  ): Promise<Listener>
  /** The settings for connections to a glusterd, with credentials or the file `secure-access`. */
  secureAccess?(): TlsSettings | undefined
  /** The certificate in the credentials of this process, if it has any. */
  credentials?(): Pick<PeerCertificate, 'name' | 'fingerprint'> | undefined
  /** A client must not use a brick in cleartext, whatever its volfile says. */
  readonly requiresTls?: boolean
}

/** A network on which every connect and listen fails, for graphs and tests that need none. */
export const offlineNetwork: Network = {
  connect(address, handler) {
    queueMicrotask(() => handler.closed('there is no network'))
    return {
      remote: address,
      local: address,
      queued: 0,
      write: () => {},
      pause: () => {},
      resume: () => {},
      close: () => {},
    }
  },
  listen: address => Promise.reject(new Error(`no network to listen on ${addressText(address)}`)),
}
