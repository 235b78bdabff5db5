/** The certificate authorities that this machine trusts. Node by itself uses only a built-in list. */

import { existsSync, readFileSync } from 'node:fs'

const BUNDLES = [
  '/etc/ssl/certs/ca-certificates.crt',
  '/etc/pki/tls/certs/ca-bundle.crt',
  '/etc/ssl/ca-bundle.pem',
]

/**
 * PEM texts: OpenSSL's bundle, and those that Node's own variable adds. They are read at each use, so
 * a new authority needs no restart. Undefined without a bundle: Node's defaults then apply.
 */
export function systemAuthorities(): string[] | undefined {
  const [bundle] = [process.env['SSL_CERT_FILE'], ...BUNDLES].flatMap(read)
  return bundle === undefined ? undefined : [bundle, ...read(process.env['NODE_EXTRA_CA_CERTS'])]
}

function read(file: string | undefined): string[] {
  return file !== undefined && existsSync(file) ? [readFileSync(file, 'utf8')] : []
}
