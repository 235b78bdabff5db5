/**
 * TlsContext: the loaded files of one TlsSettings. All connections share it. It is rebuilt when a
 * file has changed, so that a renewed certificate needs no restart.
 */

import { createPrivateKey, X509Certificate } from 'node:crypto'
import { statSync } from 'node:fs'
import {
  createSecureContext,
  type DetailedPeerCertificate,
  type SecureContext,
  type SecureContextOptions,
  type TLSSocket,
} from 'node:tls'
import { type PeerCertificate, systemClock, type TlsSettings } from '@ashlar/core'
import {
  chainProblem,
  commonName,
  describe,
  hasSigned,
  type Trust,
  validityProblem,
} from './chain.ts'
import { revokedKeys, serialKey } from './der.ts'
import {
  readBlocks,
  readText,
  revocationFiles,
  TlsError,
  type TlsFiles,
  tlsFiles,
} from './files.ts'

/** AES-128 first, because it is the fastest. */
const TLS_13_CIPHERS = 'TLS_AES_128_GCM_SHA256:TLS_AES_256_GCM_SHA384:TLS_CHACHA20_POLY1305_SHA256'
/** GlusterFS's default for TLS 1.2 (rpc/rpc-transport/socket/src/socket.c). */
const TLS_12_CIPHERS = 'AES128:EECDH:EDH:HIGH:!3DES:!RC4:!DES:!MD5:!aNULL:!eNULL'
/** GlusterFS offers only this curve, unless it is configured otherwise. */
const CURVE = 'prime256v1'
/** Different settings that one process keeps loaded. */
const CONTEXTS_MAX = 64
/** id-kp-serverAuth (RFC 5280, 4.2.1.12). The pool's authority grants it only to its servers. */
const SERVER_PURPOSE = '1.3.6.1.5.5.7.3.1'

export type TlsRole = 'connect' | 'accept'

/** A verified peer, or the reason for refusing it. */
export type Verdict = PeerCertificate | { readonly problem: string }

const contexts = new Map<string, { readonly stamp: string; readonly context: TlsContext }>()

export class TlsContext {
  readonly files: TlsFiles
  readonly options: SecureContextOptions
  readonly secureContext: SecureContext
  readonly #own: X509Certificate
  readonly #intermediates: readonly X509Certificate[]
  readonly #trust: Trust
  readonly #poolAuthority: boolean
  readonly #revoked: ReadonlySet<string>

  /** The context for the files as they are now. Throws TlsError. */
  static of(settings: TlsSettings, role: TlsRole): TlsContext {
    const files = tlsFiles(settings)
    const { revocationDirectory: directory, dhParametersFile } = settings
    const accepts = role === 'accept'
    const lists = accepts && directory !== undefined ? revocationFiles(directory) : []
    const dh = accepts ? dhParametersFile : undefined
    const stamp = [files.certificate, files.key, files.authorities, dh, ...lists]
      .map(stampOf)
      .join()
    const key = JSON.stringify([settings, role])
    let entry = contexts.get(key)
    if (entry?.stamp !== stamp) {
      entry = { stamp, context: new TlsContext(settings, files, lists, dh) }
      if (contexts.size >= CONTEXTS_MAX) contexts.clear()
      contexts.set(key, entry)
    }
    const problem = validityProblem(entry.context.#own)
    if (problem !== undefined) throw new TlsError(`${files.certificate}: ${problem}`)
    return entry.context
  }

  private constructor(
    settings: TlsSettings,
    files: TlsFiles,
    lists: readonly string[],
    dhFile: string | undefined,
  ) {
    this.files = files
    this.#poolAuthority = settings.poolAuthority === true
    const chain = readCertificates(files.certificate)
    const [key] = readBlocks(files.key, 'PRIVATE KEY') as [string]
    const privateKey = explained(`${files.key} is damaged or needs a passphrase`, () =>
      createPrivateKey({ key, passphrase: '' }),
    )
    const own = chain.find(each => each.checkPrivateKey(privateKey))
    if (own === undefined) throw new TlsError(`${files.key} is not the key of ${files.certificate}`)
    this.#own = own
    this.#intermediates = chain.filter(each => each !== own)
    const authorities = readCertificates(files.authorities)
    this.#trust = { authorities, file: files.authorities, depth: settings.depth }
    const crl = lists.flatMap(file => readBlocks(file, 'X509 CRL'))
    this.options = {
      key,
      cert: [own, ...this.#intermediates].join(''),
      ca: authorities.map(String),
      ciphers: `${TLS_13_CIPHERS}:${settings.ciphers ?? TLS_12_CIPHERS}`,
      ecdhCurve: [...new Set([settings.curve ?? CURVE, CURVE])].join(':'),
      minVersion: 'TLSv1.2',
      ...(lists.length > 0 && { crl }),
      ...(dhFile !== undefined && { dhparam: readText(dhFile) }),
    }
    const subject = `${files.certificate}, the ciphers, the curve or a revocation list`
    this.secureContext = explained(`OpenSSL rejects ${subject}`, () =>
      createSecureContext(this.options),
    )
    this.#revoked = new Set(crl.flatMap(revokedKeys))
  }

  /** Of the own certificate. */
  get holder(): Pick<PeerCertificate, 'name' | 'fingerprint'> {
    return { name: commonName(this.#own), fingerprint: this.#own.fingerprint256 }
  }

  /** Throws TlsError unless this machine trusts its own certificate, as a server's daemons need. */
  requireSelfTrust(): void {
    const problem = chainProblem(this.#own, this.#intermediates, this.#trust)
    if (problem !== undefined) throw new TlsError(`${this.files.certificate}: ${problem}`)
  }

  /** Judges the peer of a completed handshake. */
  verify(socket: TLSSocket, role: TlsRole): Verdict {
    const [leaf, ...intermediates] = presentedChain(socket)
    if (leaf === undefined) return { problem: 'the peer sent no certificate' }
    const problem = chainProblem(leaf, intermediates, this.#trust)
    if (problem !== undefined) return { problem }
    // OpenSSL reports only its last error. The wrong purpose is excused because the check above
    // covers the errors that it can hide: an unknown root, and an issuer that is no authority.
    const error = String(socket.authorizationError)
    if (!socket.authorized && error !== 'INVALID_PURPOSE')
      return { problem: `${describe(leaf)} is rejected: ${error}` }
    const holder = leaf.keyUsage?.includes(SERVER_PURPOSE) ? 'server' : 'client'
    const poolRole = this.#poolAuthority ? holder : undefined
    if (role === 'connect' && poolRole === 'client')
      return { problem: `${describe(leaf)} belongs to a client, not to a server of the pool` }
    const recheck = TlsContext.#rechecker(leaf, intermediates, poolRole)
    return { name: commonName(leaf), fingerprint: leaf.fingerprint256, poolRole, recheck }
  }

  /** Verifies signatures again only after a file has changed or a certificate has expired. */
  static #rechecker(
    leaf: X509Certificate,
    intermediates: readonly X509Certificate[],
    poolRole: PeerCertificate['poolRole'],
  ): PeerCertificate['recheck'] {
    let passed: { readonly context: TlsContext; readonly untilMs: number } | undefined
    return settings => {
      // Bricks admit a client by its fingerprint, which the key of a retired authority cannot forge.
      if (poolRole === 'client') return validityProblem(leaf)
      let context: TlsContext
      try {
        context = TlsContext.of(settings, 'accept')
      } catch (error) {
        if (!(error instanceof TlsError)) throw error
        // The files may be half replaced. That must not disconnect every client.
        return poolRole === 'server' ? undefined : validityProblem(leaf)
      }
      const now = systemClock.wall().sec * 1000
      if (passed?.context === context && now <= passed.untilMs) return undefined
      const problem = context.#laterProblem(leaf, intermediates)
      const ends = [leaf, ...intermediates, ...context.#trust.authorities].map(endOf)
      if (problem === undefined)
        passed = { context, untilMs: Math.min(...ends.filter(end => end >= now)) }
      return problem
    }
  }

  /** A server of the pool has renewed its file long before the expiry, so its connections outlive that. */
  #laterProblem(
    leaf: X509Certificate,
    intermediates: readonly X509Certificate[],
  ): string | undefined {
    const { authorities } = this.#trust
    if (this.#poolAuthority && authorities.some(each => hasSigned(each, leaf, authorities)))
      return undefined
    const revoked = [leaf, ...intermediates].find(each => this.#revoked.has(serialKey(each)))
    if (revoked !== undefined) return `${describe(revoked)} is revoked`
    return chainProblem(leaf, intermediates, this.#trust)
  }
}

/** Throws TlsError unless a server can accept and open connections with these settings. */
export function checkServerTls(settings: TlsSettings): void {
  TlsContext.of(settings, 'accept').requireSelfTrust()
}

/** When the first of a file's certificates expires. Throws TlsError. */
export function certificateEnd(file: string): Date {
  return new Date(Math.min(...readCertificates(file).map(endOf)))
}

/** When the trusted authorities above this machine's certificate expire. Throws TlsError. */
export function authorityEnds(files: TlsFiles): { name: string; end: Date }[] {
  const own = readCertificates(files.certificate)
  // A renewed authority may be listed beside its old certificate.
  const trusted = readCertificates(files.authorities).sort((a, b) => endOf(b) - endOf(a))
  const chain = new Set(own)
  for (const subject of chain) {
    const issuer = trusted.find(each => hasSigned(each, subject, trusted))
    if (issuer !== undefined) chain.add(issuer)
  }
  return [...chain]
    .filter(each => !own.some(({ raw }) => raw.equals(each.raw)))
    .map(each => ({ name: commonName(each), end: new Date(endOf(each)) }))
}

function endOf({ validTo }: X509Certificate): number {
  return Date.parse(validTo)
}

function presentedChain(socket: TLSSocket): X509Certificate[] {
  const chain = new Set<DetailedPeerCertificate>()
  let next = socket.getPeerCertificate(true) as DetailedPeerCertificate | undefined
  // A root is its own issuer.
  for (; next?.raw !== undefined && !chain.has(next); next = next.issuerCertificate) chain.add(next)
  return [...chain].map(({ raw }) => new X509Certificate(raw))
}

function readCertificates(file: string): X509Certificate[] {
  return readBlocks(file, 'CERTIFICATE').map(block =>
    explained(`${file} has a damaged certificate`, () => new X509Certificate(block)),
  )
}

function stampOf(file: string | undefined): string {
  if (file === undefined) return ''
  try {
    const { ino, size, ctimeMs } = statSync(file)
    return `${file}:${ino}:${size}:${ctimeMs}`
  } catch {
    // Loading the file reports the error.
    return file
  }
}

function explained<T>(explanation: string, load: () => T): T {
  try {
    return load()
  } catch (error) {
    throw new TlsError(`${explanation}: ${(error as Error).message}`)
  }
}
