/** Host names and IP addresses: their spellings, subnets, and the system resolver. */

import { lookup, lookupService } from 'node:dns/promises'
import { BlockList, isIP, isIPv4, isIPv6 } from 'node:net'
import type { TcpAddress } from '@ashlar/core'

const IPV4_MAPPED_PREFIX = '::ffff:'

/** The host without the brackets of `[::1]`; an IPv4-mapped address as its IPv4 address. */
export function plainHost(host: string): string {
  if (host.startsWith('[') && host.endsWith(']')) return plainHost(host.slice(1, -1))
  const rest = host.slice(IPV4_MAPPED_PREFIX.length)
  return host.toLowerCase().startsWith(IPV4_MAPPED_PREFIX) && isIPv4(rest) ? rest : host
}

/**
 * Parses `host`, `host:port`, an IPv6 address or `[address]:port`. Also takes GlusterFS's
 * `address:port` without brackets where that is not itself an IPv6 address. Undefined if malformed.
 */
export function parseHostPort(text: string, defaultPort: number): TcpAddress | undefined {
  const [, name = text, digits] = isIPv6(text) ? [] : (/^(.+):(\d{1,5})$/.exec(text) ?? [])
  const host = plainHost(name)
  const port = digits === undefined ? defaultPort : Number(digits)
  const valid = (isIPv6(host) || /^[\w.-]{1,255}$/.test(host)) && port >= 1 && port <= 65_535
  return valid ? { host, port } : undefined
}

/**
 * True if the address `host` lies in `network`/`bits`. Without `bits`, the subnet is one address.
 * A malformed subnet contains no address.
 */
export function inSubnet(host: string, network: string, bits: string | undefined): boolean {
  const version = isIP(network)
  const width = version === 4 ? 32 : 128
  const prefix = bits === undefined ? width : /^\d+$/.test(bits) ? Number(bits) : Number.NaN
  if (version === 0 || isIP(host) !== version || !(prefix <= width)) return false
  const family = version === 4 ? 'ipv4' : 'ipv6'
  const subnet = new BlockList()
  subnet.addSubnet(withoutZone(network), prefix, family)
  return subnet.check(withoutZone(host), family)
}

function withoutZone(address: string): string {
  return address.replace(/%.*/, '')
}

/** Name resolution. Both methods reject if there is no result. */
export interface Resolver {
  /** The IPv4 and IPv6 addresses of a host name. */
  addressesOf(name: string): Promise<string[]>
  /** The name that an address maps back to. The owner of the address chooses it. */
  nameOf(address: string): Promise<string>
}

/** Resolves through the C library, so that /etc/hosts and nsswitch.conf apply. */
export const systemResolver: Resolver = {
  addressesOf: async name => (await lookup(name, { all: true })).map(each => each.address),
  nameOf: async address => (await lookupService(address, 0)).hostname,
}
