/**
 * The hosts and users that a share admits. Neither gateway's configuration can escape a character,
 * so only plain text passes. The notations are those of smb.conf(5) and of `auth.allow`.
 */

import { execFile } from 'node:child_process'
import { isIP, isIPv4 } from 'node:net'
import { ADMITTED_MAX, ManagementError } from '@ashlar/contract'

const GETENT_MS_MAX = 5000
/** The exit status of getent(1) for a name that no database has. */
const GETENT_NOT_FOUND = 2
const HOST_NAME = /^([a-z\d][\w-]*\.)*[a-z][\w-]*\.?$/i
const USER = /^[@+&]?([\p{L}\p{M}\p{N}_.-]+\\)?[\p{L}\p{N}_][\p{L}\p{M}\p{N}_.@'’() -]*\$?$/u

export interface ParsedHosts {
  /** Addresses, and networks with a prefix length. */
  readonly hosts: string[]
  readonly notices: string[]
}

/**
 * Replaces names with their addresses: Samba matches a name only with the global `hostname lookups`,
 * and Ganesha drops an export with a name that does not resolve. Throws REQUEST_INVALID.
 */
export async function parseHosts(
  entries: readonly string[],
  resolve: (name: string) => Promise<string[]>,
): Promise<ParsedHosts> {
  const notices: string[] = []
  const addressesOf = async (word: string): Promise<string[]> => {
    if (!HOST_NAME.test(word)) return networksOf(word)
    const addresses = [...new Set(await resolve(word))].flatMap(networksOf)
    if (addresses.length === 0) throw invalid(word, 'does not resolve to an address')
    notices.push(
      `${word} is stored as ${addresses.join(',')}. Repeat the command if its address changes`,
    )
    return addresses
  }
  const words = limited(entries.flatMap(entry => entry.match(/[^\s,]+/g) ?? []))
  return { hosts: limited((await Promise.all(words.map(addressesOf))).flat()), notices }
}

function networksOf(word: string): string[] {
  if (word === '*') return ['0.0.0.0/0', '::/0']
  const [, octets] = /^((?:\d+\.){1,3})(?:\*(?:\.\*)*)?$/.exec(word) ?? []
  const network = octets === undefined ? withPrefixLength(word) : networkOfOctets(octets)
  const [, address = '', length = '0'] = /^([\da-f.:]+)(?:\/(0|[1-9]\d*))?$/i.exec(network) ?? []
  if (isIP(address) === 0 || Number(length) > (isIPv4(address) ? 32 : 128))
    throw invalid(word, 'must be an address, a host name, or a network such as 192.0.2.0/24')
  // Ganesha would take it for every host.
  if (/^[0.:]+(\/128)?$/.test(network)) throw invalid(word, 'is not the address of a host')
  return [network]
}

/** `192.0.2.` is 192.0.2.0/24. */
function networkOfOctets(text: string): string {
  const octets = text.split('.').slice(0, -1)
  return `${[...octets, 0, 0, 0].slice(0, 4).join('.')}/${8 * octets.length}`
}

/** Converts a netmask, as in 192.0.2.0/255.255.255.0. */
function withPrefixLength(word: string): string {
  const [, address = '', mask = ''] = /^(.*)\/(.*)$/.exec(word) ?? []
  if (!isIPv4(address) || !isIPv4(mask)) return word
  const bits = mask.split('.').map(octet => Number(octet).toString(2).padStart(8, '0'))
  const [, ones] = /^(1*)0*$/.exec(bits.join('')) ?? []
  return ones === undefined ? word : `${address}/${ones.length}`
}

/** A space separates users only next to quotes, because a domain's names contain spaces. Throws REQUEST_INVALID. */
export function parseUsers(entries: readonly string[]): string[] {
  const names = entries
    .flatMap(entry => entry.split(','))
    .flatMap(item => (item.includes('"') ? quotedWords(item) : item.trim() || []))
  const unusable = names.find(name => !USER.test(name))
  if (unusable === undefined) return limited(names)
  throw invalid(unusable, 'must be USER, USER@DOMAIN, DOMAIN\\USER or @GROUP')
}

/** An unpaired quote stays in its word. */
function quotedWords(text: string): string[] {
  return (text.match(/(?:"[^"]*"|\S)+/g) ?? []).map(word => word.replaceAll(/"([^"]*)"/g, '$1'))
}

/** Warns of the users and groups that this server's name service lacks. Samba would silently reject them. */
export async function unknownUserNotices(users: readonly string[]): Promise<string[]> {
  const notices = users.map(async user => {
    const [, sign, name = ''] = /^([@+&]?)(.*)$/.exec(user) ?? []
    const database = { '': 'passwd', '&': 'netgroup' }[sign as string] ?? 'group'
    // Samba also tries a name in lower case.
    for (const spelling of new Set([name, name.toLowerCase()]))
      if (!(await isUnknown(database, spelling))) return []
    const hint = name.includes(' ') ? '. Separate several names with commas' : ''
    return [
      `The share's server does not know the ${sign === '' ? 'user' : 'group'} '${user}'${hint}`,
    ]
  })
  return (await Promise.all(notices)).flat()
}

/** False also if the name service does not reply in time. */
function isUnknown(database: string, name: string): Promise<boolean> {
  return new Promise(resolve => {
    execFile('getent', [database, name], { timeout: GETENT_MS_MAX }, error =>
      resolve(error?.code === GETENT_NOT_FOUND),
    )
  })
}

function limited(entries: readonly string[]): string[] {
  const distinct = [...new Set(entries)]
  if (distinct.length <= ADMITTED_MAX) return distinct
  throw new ManagementError(
    'REQUEST_INVALID',
    `A share admits at most ${ADMITTED_MAX} hosts or networks, and as many users or groups`,
  )
}

function invalid(value: string, fault: string): ManagementError {
  return new ManagementError('REQUEST_INVALID', `'${value.replaceAll(/\p{Cc}/gu, '?')}' ${fault}`)
}
