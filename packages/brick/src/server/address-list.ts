/**
 * The lists of `auth.allow` and `auth.reject`, such as
 * `10.0.0.0/24,192.168.1.*,fd00::/8,client1,/dir(10.1.1.1|*.example.com)`
 * (xlators/protocol/auth/addr/src/addr.c).
 */

import { isIP } from 'node:net'
import { globRegExp } from '@ashlar/core'
import { inSubnet, plainHost } from '@ashlar/transport'

/** A directory with its optional patterns in parentheses, or one pattern. */
const ENTRY = /(\/[^(,]*)(?:\(([^)]*)\)?)?|[^,|\s]+/g

/** How the directory of an entry must relate to the mounted directory for the entry to apply. */
export type Scope = 'same' | 'containing' | 'overlapping'

/**
 * The patterns that apply to a client that mounts `subdirectory`. An entry without a directory applies
 * to every client.
 */
export function patternsFor(list: string, subdirectory: string, scope: Scope = 'same'): string[] {
  const mounted = normalPath(subdirectory)
  return [...list.matchAll(ENTRY)].flatMap(([entry, directory, patterns = '*']) => {
    if (directory === undefined) return [entry]
    const applies = isInScope(normalPath(directory.trim()), mounted, scope)
    return applies ? patterns.split(/[,|\s]+/).filter(each => each !== '') : []
  })
}

function isInScope(listed: string, mounted: string, scope: Scope): boolean {
  if (scope === 'same') return listed === mounted
  return mounted.startsWith(listed) || (scope === 'overlapping' && listed.startsWith(mounted))
}

/** Each name is followed by a slash, so a prefix of a path is one of its ancestors. */
function normalPath(path: string): string {
  return path
    .split('/')
    .filter(name => name !== '' && name !== '.')
    .map(name => `${name}/`)
    .join('')
}

/** True for a host name, with or without wildcards: only the resolver can match it. */
export function isHostName(pattern: string): boolean {
  return pattern !== 'localhost' && /[a-z]/i.test(pattern) && !/[:/]/.test(pattern)
}

export function hasWildcard(pattern: string): boolean {
  return /[*?[]/.test(pattern)
}

/** Matches an IP address against `*`, an address, a subnet, a shell pattern or `localhost`. */
export function addressMatches(pattern: string, host: string): boolean {
  if (pattern === '*' || pattern === host) return true
  if (pattern === 'localhost') return host === '::1' || host.startsWith('127.')
  const [written = '', bits] = pattern.split('/')
  const network = plainHost(written)
  // The prefix of an IPv4-mapped subnet includes the 96 bits before the IPv4 address.
  const mapped = bits !== undefined && isIP(network) === 4 && written.includes(':')
  if (isIP(network) !== 0) return inSubnet(host, network, mapped ? String(Number(bits) - 96) : bits)
  return hasWildcard(pattern) && globMatches(pattern, host)
}

/** fnmatch(3) with `*`, `?` and sets, ignoring case. */
export function globMatches(glob: string, text: string): boolean {
  return globRegExp(glob.toLowerCase()).test(text.toLowerCase())
}
