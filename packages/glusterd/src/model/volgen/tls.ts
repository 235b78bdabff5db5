/**
 * The `ssl.*` keys of a volume as options of the transport; they go to clients and servers alike.
 */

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

export function setTls(node: NodeDraft, options: ReadonlyMap<string, string>): void {
  for (const [option, value] of tuningOptions(options)) node.set(option, value)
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
