/** Creates keys and certificates. This is the only file that imports `@peculiar/x509`. */

// The library needs this polyfill before it loads.
import 'reflect-metadata'
import { createPrivateKey, KeyObject, webcrypto } from 'node:crypto'
import { isIP } from 'node:net'
import type { Clock } from '@ashlar/core'
import * as x509 from '@peculiar/x509'

/** Both in PEM form. */
export interface KeyPair {
  readonly cert: string
  readonly key: string
}

/** Certificates are valid from 2000 on, so that a server with a reset clock can still connect. */
const NOT_BEFORE = Date.UTC(2000, 0, 1)

/** The default: most are replaced with the epoch or the membership, not by expiry. */
const LIFETIME_MS = 100 * 365 * 24 * 3600 * 1000

const ALGORITHM = { name: 'ECDSA', namedCurve: 'P-256', hash: 'SHA-256' } as const

export interface Profile {
  readonly isAuthority?: boolean
  readonly hostnames?: readonly string[]
  /** It cannot identify a server. */
  readonly isClient?: boolean
  readonly lifetimeMs?: number
  /** Default: it signs itself. */
  readonly issuer?: KeyPair
}

export async function generateCertificate(
  clock: Clock,
  commonName: string,
  {
    isAuthority = false,
    isClient = false,
    lifetimeMs = LIFETIME_MS,
    hostnames = [],
    issuer,
  }: Profile,
): Promise<KeyPair> {
  const { KeyUsageFlags: Usage, ExtendedKeyUsage } = x509
  const { subtle } = webcrypto
  const keys = await subtle.generateKey(ALGORITHM, true, ['sign', 'verify'])
  const parent = issuer && new x509.X509Certificate(issuer.cert)
  const names = hostnames.map(value => ({ type: isIP(value) === 0 ? 'dns' : 'ip', value }) as const)
  const subject = new x509.Name([{ CN: [commonName] }])
  const certificate = await x509.X509CertificateGenerator.create({
    subject,
    issuer: parent?.subjectName ?? subject,
    notBefore: new Date(NOT_BEFORE),
    notAfter: new Date(clock.wall().sec * 1000 + lifetimeMs),
    signingAlgorithm: ALGORITHM,
    publicKey: keys.publicKey,
    signingKey: issuer ? await signingKeyOf(issuer) : keys.privateKey,
    extensions: [
      new x509.BasicConstraintsExtension(isAuthority, undefined, true),
      new x509.KeyUsagesExtension(
        Usage.digitalSignature | (isAuthority ? Usage.keyCertSign : 0),
        true,
      ),
      await x509.SubjectKeyIdentifierExtension.create(keys.publicKey),
      await x509.AuthorityKeyIdentifierExtension.create(parent?.publicKey ?? keys.publicKey),
      // etcd's JSON gateway connects to its own member with the server certificate.
      ...(isAuthority
        ? []
        : [
            new x509.ExtendedKeyUsageExtension([
              ...(isClient ? [] : [ExtendedKeyUsage.serverAuth]),
              ExtendedKeyUsage.clientAuth,
            ]),
          ]),
      ...(names.length === 0 ? [] : [new x509.SubjectAlternativeNameExtension(names)]),
    ],
  })
  const key = KeyObject.from(keys.privateKey).export({ type: 'pkcs8', format: 'pem' })
  return { cert: `${certificate.toString('pem')}\n`, key: key.toString() }
}

/** The same subject and key, signed by `issuer`. */
export async function crossSign(cert: string, issuer: KeyPair): Promise<string> {
  const { subjectName, publicKey, notBefore, notAfter, extensions } = new x509.X509Certificate(cert)
  const parent = new x509.X509Certificate(issuer.cert)
  const identifier = await x509.AuthorityKeyIdentifierExtension.create(parent.publicKey)
  const certificate = await x509.X509CertificateGenerator.create({
    subject: subjectName,
    issuer: parent.subjectName,
    notBefore,
    notAfter,
    signingAlgorithm: ALGORITHM,
    publicKey,
    signingKey: await signingKeyOf(issuer),
    extensions: [...extensions.filter(({ type }) => type !== identifier.type), identifier],
  })
  return `${certificate.toString('pem')}\n`
}

function signingKeyOf({ key }: KeyPair): Promise<webcrypto.CryptoKey> {
  const der = createPrivateKey(key).export({ type: 'pkcs8', format: 'der' })
  return webcrypto.subtle.importKey('pkcs8', der, ALGORITHM, false, ['sign'])
}
