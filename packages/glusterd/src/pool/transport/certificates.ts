/** The pool's TLS keys and certificates (P-256, SHA-256). */

import { createHash, X509Certificate } from 'node:crypto'
import type { Clock, Env } from '@ashlar/core'
import type { KeyPair, Profile } from './x509.ts'

export type { KeyPair }

export const DAY_MS = 24 * 3600 * 1000

/** The DER form of the OID of subjectKeyIdentifier. */
const KEY_IDENTIFIER = Buffer.from('0603551d0e', 'hex')

/** A self-signed certificate. Other servers trust it by its fingerprint. */
export function createIdentity(clock: Clock, serverId: string): Promise<KeyPair> {
  return generate(clock, serverId, {})
}

/** The certificate authority of one epoch's etcd cluster. */
export function createAuthority(clock: Clock, epochId: string): Promise<KeyPair> {
  return generate(clock, `ashlar-epoch-${epochId}`, { isAuthority: true })
}

/** The certificate authority of the pool's TLS listeners. Its name is unique in a trust store. */
export function createApiAuthority({ clock, random }: Env): Promise<KeyPair> {
  return generate(clock, `ashlar-api-${random.bytes(8).toString('hex')}`, { isAuthority: true })
}

/** The certificate authority of secure volumes. */
export function createClientAuthority({ clock, random }: Env): Promise<KeyPair> {
  return generate(clock, `ashlar-pool-${random.bytes(8).toString('hex')}`, { isAuthority: true })
}

/** The certificate by which the clients that trust only `old` accept the servers of `next`. */
export async function createBridge(old: KeyPair, next: KeyPair): Promise<string> {
  return (await import('./x509.ts')).crossSign(next.cert, old)
}

/** A new key, its certificate and the authority's. OpenSSL takes the first certificate as the own. */
export async function issueCredentials(
  clock: Clock,
  authority: KeyPair,
  holder: { readonly name: string; readonly isClient: boolean; readonly days: number },
  authorities = authority.cert,
): Promise<string> {
  const { name, isClient, days } = holder
  const profile = { issuer: authority, isClient, lifetimeMs: days * DAY_MS }
  const { key, cert } = await generate(clock, name, profile)
  return [key, cert, authorities].map(block => `${block.trim()}\n`).join('')
}

/** A certificate for `hostnames`, signed by `authority`. */
export function issueCertificate(
  clock: Clock,
  authority: KeyPair,
  subject: { readonly serverId: string; readonly hostnames: readonly string[] },
): Promise<KeyPair> {
  return generate(clock, subject.serverId, { hostnames: subject.hostnames, issuer: authority })
}

/** Strict verifiers, such as that of Python 3.13, reject an authority without one. */
export function hasKeyIdentifier(certificate: string): boolean {
  return new X509Certificate(certificate).raw.includes(KEY_IDENTIFIER)
}

/** SHA-256 of the certificate's public key, in hexadecimal. */
export function fingerprintOf(certificate: X509Certificate | string): string {
  const parsed = typeof certificate === 'string' ? new X509Certificate(certificate) : certificate
  const key = parsed.publicKey.export({ type: 'spki', format: 'der' })
  return createHash('sha256').update(key).digest('hex')
}

/** Loads the library on first use: a single server never needs it. */
async function generate(clock: Clock, commonName: string, profile: Profile): Promise<KeyPair> {
  return (await import('./x509.ts')).generateCertificate(clock, commonName, profile)
}
