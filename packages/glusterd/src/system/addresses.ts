/** The spelling of host names and addresses. */

import { BlockList, isIP } from 'node:net'
import { networkInterfaces } from 'node:os'

const HOST_NAME = /^\w[\w.-]{0,252}$/
const PRIVATE_RANGES = [
  ['10.0.0.0', 8],
  ['172.16.0.0', 12],
  ['192.168.0.0', 16],
  ['100.64.0.0', 10],
  ['169.254.0.0', 16],
  ['fc00::', 7],
  ['fe80::', 10],
] as const

/** True for a well-formed host name or address. Such a text is safe in file names and URLs. */
export function isHostName(host: string): boolean {
  return HOST_NAME.test(host) || (isIP(host) === 6 && !host.includes('%'))
}

export function sameHost(one: string, other: string): boolean {
  return plainAddress(one) === plainAddress(other)
}

/** The canonical spelling: lower case, IPv6 compressed, and no IPv4-mapped prefix. */
export function plainAddress(address: string): string {
  const plain = address.toLowerCase().replace(/^::ffff:(?=\d+\.)|%.*$/g, '')
  return isIP(plain) === 6 ? new URL(`http://[${plain}]`).hostname.slice(1, -1) : plain
}

export function isLoopback(address: string): boolean {
  const plain = plainAddress(address)
  return plain.startsWith('127.') || plain === '::1'
}

/** Loopback, RFC 1918, shared (RFC 6598), link-local and unique local (RFC 4193) addresses. */
export function isPrivateAddress(address: string): boolean {
  const plain = plainAddress(address)
  const ranges = new BlockList()
  for (const [network, bits] of PRIVATE_RANGES) ranges.addSubnet(network, bits, familyOf(network))
  return isLoopback(plain) || (isIP(plain) !== 0 && ranges.check(plain, familyOf(plain)))
}

function familyOf(address: string): 'ipv4' | 'ipv6' {
  return isIP(address) === 6 ? 'ipv6' : 'ipv4'
}

/** True if the address is loopback or belongs to an interface of this machine. */
export function isLocalAddress(address: string): boolean {
  const plain = plainAddress(address)
  if (isLoopback(plain)) return true
  return Object.values(networkInterfaces()).some(
    list => list?.some(entry => entry.address === plain) === true,
  )
}
