/** The certificate authorities that this machine trusts. Node by itself uses only a built-in list. */

import { existsSync, readFileSync } from 'node:fs'
import { getCACertificates } from 'node:tls'

/** The bundles of Debian, Fedora and RHEL (two), SUSE (two), and Alpine. */
const BUNDLES = [
  '/etc/ssl/certs/ca-certificates.crt',
  '/etc/pki/ca-trust/extracted/pem/tls-ca-bundle.pem',
  '/etc/pki/tls/certs/ca-bundle.crt',
  '/var/lib/ca-certificates/ca-bundle.pem',
  '/etc/ssl/ca-bundle.pem',
  '/etc/ssl/cert.pem',
]

/**
 * PEM texts: OpenSSL's bundle, and those that Node's own variable adds. They are read at each use, so
 * a new authority needs no restart. A system without a known bundle gets Node's list, and the
 * certificates of OpenSSL's directory as they were at the first use.
 */
export function systemAuthorities(): string[] {
  const file = [process.env['SSL_CERT_FILE'], ...BUNDLES].find(each => existsSync(each ?? ''))
  if (file === undefined) return [...getCACertificates('default'), ...getCACertificates('system')]
  return [file, process.env['NODE_EXTRA_CA_CERTS']].flatMap(read)
}

function read(file: string | undefined): string[] {
  return file !== undefined && existsSync(file) ? [readFileSync(file, 'utf8')] : []
}
