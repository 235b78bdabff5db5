/**
 * TLS keys and certificates (P-256, SHA-256). This is the only file that imports `selfsigned`, and
 * it loads the library on first use: a single server never needs it.
 */

import { createHash, X509Certificate } from 'node:crypto'
import { isIP } from 'node:net'
import type { Clock, Env } from '@ashlar/core'
import type { CertificateExtension } from 'selfsigned'

/** Both in PEM form. */
export interface KeyPair {
  readonly cert: string
  readonly key: string
}

/** Certificates are valid from 2000 on, so that a server with a reset clock can still connect. */
const NOT_BEFORE = Date.UTC(2000, 0, 1)
/** They are replaced with the epoch or the membership, not by expiry. */
const LIFETIME_MS = 100 * 365 * 24 * 3600 * 1000
/** Tags of subjectAltName entries (RFC 5280, 4.2.1.6). */
const DNS_NAME = 2
const IP_ADDRESS = 7

/** etcd's JSON gateway connects to its own member with the server certificate, so both are needed. */
const LEAF: readonly CertificateExtension[] = [
  { name: 'basicConstraints', cA: false },
  { name: 'keyUsage', digitalSignature: true, critical: true },
  { name: 'extKeyUsage', serverAuth: true, clientAuth: true },
]

const AUTHORITY: readonly CertificateExtension[] = [
  { name: 'basicConstraints', cA: true, critical: true },
  { name: 'keyUsage', keyCertSign: true, digitalSignature: true, critical: true },
]

/** A self-signed certificate. Other servers trust it by its fingerprint. */
export function createIdentity(clock: Clock, serverId: string): Promise<KeyPair> {
  return generate(clock, serverId, LEAF)
}

/** The certificate authority of one epoch's etcd cluster. */
export function createAuthority(clock: Clock, epochId: string): Promise<KeyPair> {
  return generate(clock, `ashlar-epoch-${epochId}`, AUTHORITY)
}

/** The certificate authority of the pool's TLS listeners. Its name is unique in a trust store. */
export function createApiAuthority({ clock, random }: Env): Promise<KeyPair> {
  return generate(clock, `ashlar-api-${random.bytes(8).toString('hex')}`, AUTHORITY)
}

/** A certificate for `hostnames`, signed by `authority`. */
export function issueCertificate(
  clock: Clock,
  authority: KeyPair,
  subject: { readonly serverId: string; readonly hostnames: readonly string[] },
): Promise<KeyPair> {
  const altNames = subject.hostnames.map(name =>
    isIP(name) === 0
      ? ({ type: DNS_NAME, value: name } as const)
      : ({ type: IP_ADDRESS, ip: name } as const),
  )
  const names: CertificateExtension[] =
    altNames.length === 0 ? [] : [{ name: 'subjectAltName', altNames }]
  return generate(clock, subject.serverId, [...LEAF, ...names], authority)
}

/** SHA-256 of the certificate's public key, in hexadecimal. */
export function fingerprintOf(certificate: X509Certificate | string): string {
  const parsed = typeof certificate === 'string' ? new X509Certificate(certificate) : certificate
  const key = parsed.publicKey.export({ type: 'spki', format: 'der' })
  return createHash('sha256').update(key).digest('hex')
}

async function generate(
  clock: Clock,
  commonName: string,
  extensions: readonly CertificateExtension[],
  authority?: KeyPair,
): Promise<KeyPair> {
  const { default: selfsigned } = await import('selfsigned')
  const created = await selfsigned.generate([{ name: 'commonName', value: commonName }], {
    keyType: 'ec',
    curve: 'P-256',
    algorithm: 'sha256',
    notBeforeDate: new Date(NOT_BEFORE),
    notAfterDate: new Date(clock.wall().sec * 1000 + LIFETIME_MS),
    extensions: [...extensions],
    ...(authority === undefined ? {} : { ca: authority }),
  })
  return { cert: created.cert, key: created.private }
}
