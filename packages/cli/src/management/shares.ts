/** `gluster volume share`. */

import type { ShareProtocol, ShareSwitches, SharesView, ShareView } from '@ashlar/contract'
import { parseBoolean } from '@ashlar/core'
import { type Command, type CommandInput, UsageError } from '../command.ts'
import type { GrammarRow } from '../grammar.ts'
import { report, table } from './output.ts'
import { keywords } from './words.ts'

const NAMES = { title: 'volume share', key: 'volumeShare' }
const SWITCHES: readonly (readonly [keyword: string, field: keyof ShareSwitches])[] = [
  ['privileged-ports', 'privilegedPorts'],
  ['encrypt', 'encrypt'],
  ['leases', 'leases'],
  ['fruit', 'fruit'],
  ['name-search', 'nameSearch'],
]

const share: Command = input => {
  const [name = '', ...words] = input.words
  const protocol = words[0] === 'smb' || words[0] === 'nfs' ? words[0] : undefined
  const [action, ...rest] = words.slice(protocol === undefined ? 0 : 1)
  if (action === 'status') {
    keywords(rest, {})
    return report(
      input,
      NAMES,
      input.api.call('listShares', { name, query: { protocol } }),
      view =>
        view.shares.length === 0 ? [`Volume ${name} has no such shares`] : statusLines(view),
    )
  }
  if (protocol === undefined || (action !== 'on' && action !== 'off')) throw new UsageError('')
  const request = (action === 'on' ? switchOn : switchOff)(input, name, protocol, rest)
  return report(input, NAMES, request, view => [
    `volume share: ${name}: success`,
    ...(action === 'on' ? statusLines(view) : []),
  ])
}

function switchOn(
  { api }: CommandInput,
  name: string,
  protocol: ShareProtocol,
  words: readonly string[],
): Promise<SharesView> {
  const given = keywords(joinLists(words), {
    valued: ['name', 'server', 'directory', 'hosts', 'users', ...SWITCHES.map(([word]) => word)],
    flags: ['read-only', 'no-root-squash'],
  })
  return api.call('setShare', {
    name,
    body: {
      protocol,
      name: given.get('name'),
      server: given.get('server'),
      directory: given.get('directory'),
      hosts: given.get('hosts')?.split(','),
      users: given.get('users')?.split(','),
      readOnly: given.has('read-only'),
      rootSquash: !given.has('no-root-squash'),
      ...switchesOf(given),
    },
  })
}

/** Rejoins a list that the shell has split after its commas, as in `users ann, bob`. */
function joinLists(words: readonly string[]): string[] {
  const joined: string[] = []
  for (const word of words) {
    const continues = /^(hosts|users)$/.test(joined.at(-2) ?? '') && joined.at(-1)?.endsWith(',')
    joined.push(continues ? `${joined.pop()}${word}` : word)
  }
  return joined
}

function switchesOf(given: ReadonlyMap<string, string>): ShareSwitches {
  const switches: ShareSwitches = {}
  for (const [keyword, field] of SWITCHES) {
    const word = given.get(keyword)
    if (word === undefined) continue
    switches[field] = parseBoolean(word)
    if (switches[field] === undefined)
      throw new UsageError(`${keyword} must be on or off, not ${word}`)
  }
  return switches
}

function switchOff(
  { api }: CommandInput,
  name: string,
  protocol: ShareProtocol,
  words: readonly string[],
): Promise<SharesView> {
  const given = keywords(words, { valued: ['name'] })
  return api.call('removeShare', { name, body: { protocol, name: given.get('name') } })
}

function accessOf(view: ShareView): string {
  return [
    view.readOnly ? 'read-only' : 'read-write',
    ...(view.rootSquash ? [] : ['no-root-squash']),
    ...SWITCHES.flatMap(([keyword, field]) => (view[field] === true ? keyword : [])),
  ].join(',')
}

/** Leaves out the notices that the command prints as warnings. */
function statusLines({ shares, warnings = [] }: SharesView): string[] {
  return [
    ...table([
      ['Protocol', 'Name', 'Server', 'Directory', 'Access', 'Hosts', 'Users', 'Online'],
      ...shares.map(each => [
        each.protocol,
        each.name,
        each.server,
        each.directory,
        accessOf(each),
        each.hosts.join(',') || '-',
        each.users.join(',') || '-',
        each.online ? 'Y' : 'N',
      ]),
    ]),
    ...shares.flatMap(({ protocol, name, reason, notices = [] }) =>
      [...(reason === undefined ? [] : [reason]), ...notices]
        .filter(text => !warnings.includes(text))
        .map(text => `${protocol} ${name}: ${text}`),
    ),
  ]
}

export const SHARE_ROW: GrammarRow = {
  words: 'volume share',
  pattern:
    'volume share <VOLNAME> {{smb|nfs} on [hosts <NETWORK>[,...]] [users <USER>[,...]] [server <HOSTNAME>] ' +
    '[directory <PATH>] [name <NAME>] [read-only] [no-root-squash] ' +
    `${SWITCHES.map(([keyword]) => `[${keyword} {on|off}]`).join(' ')} ` +
    '| {smb|nfs} off [name <NAME>] | [smb|nfs] status}',
  help: 'offer a volume through Samba or NFS-Ganesha',
  helpClass: 'volume',
  run: share,
}
