/** The TLS options of protocol/client and protocol/server. */

import { defineOptions, type Network, type OptionValues, type TlsSettings } from '@ashlar/core'

export const tlsOptions = defineOptions({
  'transport.socket.ssl-enabled': { kind: 'bool', default: 'off', doc: 'Use TLS.' },
  'transport.socket.ssl-pool-authority': {
    kind: 'bool',
    default: 'off',
    doc: 'The volume is secure: the certificates are those of the pool’s own authority.',
  },
  'transport.socket.ssl-own-cert': { kind: 'string', doc: 'File of the certificate.' },
  'transport.socket.ssl-private-key': { kind: 'string', doc: 'File of the private key.' },
  'transport.socket.ssl-ca-list': { kind: 'string', doc: 'File of the trusted certificates.' },
  'transport.socket.ssl-crl-path': {
    kind: 'string',
    doc: 'Directory of hashed revocation lists, or NULL.',
  },
  'transport.socket.ssl-cert-depth': {
    kind: 'int',
    default: '1',
    min: 0,
    doc: 'Maximum number of intermediate authorities.',
  },
  'transport.socket.ssl-cipher-list': { kind: 'string', doc: 'Ciphers for TLS 1.2.' },
  'transport.socket.ssl-dh-param': { kind: 'string', doc: 'File of Diffie-Hellman parameters.' },
  'transport.socket.ssl-ec-curve': { kind: 'string', doc: 'Preferred curve of the key exchange.' },
})

/** Undefined if TLS is off. As in GlusterFS, the depth in `secure-access` also applies to data. */
export function tlsOf(
  options: OptionValues<typeof tlsOptions>,
  network: Network,
): TlsSettings | undefined {
  if (!options['transport.socket.ssl-enabled']) return undefined
  const lists = options['transport.socket.ssl-crl-path']
  return {
    certificateFile: options['transport.socket.ssl-own-cert'],
    keyFile: options['transport.socket.ssl-private-key'],
    authoritiesFile: options['transport.socket.ssl-ca-list'],
    revocationDirectory: lists === 'NULL' ? undefined : lists,
    dhParametersFile: options['transport.socket.ssl-dh-param'],
    ciphers: options['transport.socket.ssl-cipher-list'],
    curve: options['transport.socket.ssl-ec-curve'],
    poolAuthority: options['transport.socket.ssl-pool-authority'],
    depth: Math.max(
      options['transport.socket.ssl-cert-depth'],
      network.secureAccess?.()?.depth ?? 0,
    ),
  }
}
