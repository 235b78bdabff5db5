/**
 * The `ssl.*` keys of a volume as options of the transport; they go to clients and servers alike.
 */

import type { Security, Volume } from '../volume/volume.ts'
import type { NodeDraft } from './draft.ts'
import { isOn } from './switches.ts'

const SSL_KEYS: readonly (readonly [string, string])[] = [
  ['ssl.own-cert', 'transport.socket.ssl-own-cert'],
  ['ssl.private-key', 'transport.socket.ssl-private-key'],
  ['ssl.ca-list', 'transport.socket.ssl-ca-list'],
  ['ssl.crl-path', 'transport.socket.ssl-crl-path'],
  ['ssl.certificate-depth', 'transport.socket.ssl-cert-depth'],
  ['ssl.cipher-list', 'transport.socket.ssl-cipher-list'],
  ['ssl.dh-param', 'transport.socket.ssl-dh-param'],
  ['ssl.ec-curve', 'transport.socket.ssl-ec-curve'],
]

/** The options for those of the keys that the volume has. */
function tuningOptions(options: ReadonlyMap<string, string>): [string, string][] {
  return SSL_KEYS.flatMap(([key, option]): [string, string][] => {
    const value = options.get(key)
    return value === undefined ? [] : [[option, value]]
  })
}

const POOL_AUTHORITY = 'transport.socket.ssl-pool-authority'
const FILE_KEYS = ['ssl.own-cert', 'ssl.private-key', 'ssl.ca-list']

/** `onServer`: the process runs on this server, and may use its credentials. */
export function setTls(node: NodeDraft, { options, security }: Volume, onServer: boolean): void {
  const hidden = security === undefined || onServer ? [] : FILE_KEYS
  const shown = new Map([...options].filter(([key]) => !hidden.includes(key)))
  for (const [option, value] of tuningOptions(shown)) node.set(option, value)
  if (security !== undefined) node.set(POOL_AUTHORITY, 'on')
}

/** The clients whose credentials the bricks accept. */
export function setClients(server: NodeDraft, { security, acceptedCredentials }: Volume): void {
  if (acceptedCredentials !== undefined)
    server.set('credentials-file', acceptedCredentials.credentialsFile)
  for (const { fingerprint, readOnly } of (security ?? acceptedCredentials)?.clients ?? []) {
    const option = readOnly ? 'read-only-clients' : 'read-write-clients'
    const earlier = server.options.get(option)
    server.set(option, earlier === undefined ? fingerprint : `${earlier},${fingerprint}`)
  }
}

/** The volume as its volfiles describe it: a secure volume overrides GlusterFS's TLS options. */
export function withSecurity(volume: Volume, security: Security | undefined): Volume {
  if (security === undefined) return volume
  const options = new Map(volume.options).set('server.ssl', 'on').set('client.ssl', 'on')
  options.delete('auth.ssl-allow')
  for (const [key] of SSL_KEYS) options.delete(key)
  for (const key of FILE_KEYS) options.set(key, security.credentialsFile)
  return { ...volume, options, security }
}

/** All TLS options with which one of the servers connects to a brick of the volume. */
export function serverTls(volume: Volume, security: Security | undefined): Record<string, string> {
  const options = transportTls(withSecurity(volume, security).options)
  return security === undefined ? options : { ...options, [POOL_AUTHORITY]: 'on' }
}

/** True if either switch of TLS is on. */
export function usesTls(options: ReadonlyMap<string, string>): boolean {
  return isOn(options, 'server.ssl') || isOn(options, 'client.ssl')
}

/** All TLS options of a connection to one of the volume's bricks. */
export function transportTls(options: ReadonlyMap<string, string>): Record<string, string> {
  const enabled = usesTls(options) ? 'on' : 'off'
  return Object.fromEntries([['transport.socket.ssl-enabled', enabled], ...tuningOptions(options)])
}
