/** `gluster volume share`. */

import type { ShareProtocol, SharesView } from '@ashlar/contract'
import { type Command, type CommandInput, UsageError } from '../command.ts'
import type { GrammarRow } from '../grammar.ts'
import { report, table } from './output.ts'
import { keywords } from './words.ts'

const NAMES = { title: 'volume share', key: 'volumeShare' }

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
  const given = keywords(words, {
    valued: ['name', 'server', 'directory', 'hosts', 'users'],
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
    },
  })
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

function statusLines({ shares }: SharesView): string[] {
  return [
    ...table([
      ['Protocol', 'Name', 'Server', 'Directory', 'Access', 'Hosts', 'Users', 'Online'],
      ...shares.map(each => [
        each.protocol,
        each.name,
        each.server,
        each.directory,
        (each.readOnly ? 'read-only' : 'read-write') + (each.rootSquash ? '' : ',no-root-squash'),
        each.hosts.join(',') || '-',
        each.users.join(',') || '-',
        each.online ? 'Y' : 'N',
      ]),
    ]),
    ...shares.flatMap(({ protocol, name, reason }) =>
      reason === undefined ? [] : `${protocol} ${name}: ${reason}`,
    ),
  ]
}

export const SHARE_ROW: GrammarRow = {
  words: 'volume share',
  pattern:
    'volume share <VOLNAME> {{smb|nfs} on [hosts <NETWORK>[,...]] [users <USER>[,...]] [server <HOSTNAME>] ' +
    '[directory <PATH>] [name <NAME>] [read-only] [no-root-squash] | {smb|nfs} off [name <NAME>] | [smb|nfs] status}',
  help: 'offer a volume through Samba or NFS-Ganesha',
  helpClass: 'volume',
  run: share,
}
