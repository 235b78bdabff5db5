/** `gluster volume allow`, `gluster volume secure` and `gluster client`. */

import { allowedHostsOf, type ClientAuthority, readDuration } from '@ashlar/contract'
import { type Command, UsageError } from '../command.ts'
import type { GrammarRow } from '../grammar.ts'
import { report, table } from './output.ts'
import { countOf, keywords } from './words.ts'

const allow: Command = input => {
  const [name, list, ...rest] = input.words
  if (name === undefined || list === undefined || rest.length > 0) throw new UsageError('')
  const request = input.api.call('allowHosts', { name, body: { hosts: list.split(',') } })
  return report(input, { title: 'volume allow', key: 'volume' }, request, volume => [
    `volume allow: ${name}: success: auth.allow is ${allowedHostsOf(volume)}`,
  ])
}

const secure: Command = input => {
  const [name = '', state, ...rest] = input.words
  if (state !== 'on' && state !== 'off') throw new UsageError('')
  const force = keywords(rest, { flags: ['force'] }).has('force')
  const request = input.api.call('secureVolume', { name, body: { secure: state === 'on', force } })
  return report(input, { title: 'volume secure', key: 'volume' }, request, () => [
    `volume secure: ${name}: success`,
  ])
}

/** Standard output is the file of credentials, and nothing else. */
const create: Command = input => {
  const [name, volumes, ...rest] = input.words
  if (name === undefined || volumes === undefined) throw new UsageError('')
  const given = keywords(rest, { flags: ['read-only'], valued: ['days'] })
  const request = input.api.call('createClient', {
    body: {
      name,
      volumes: volumes.split(','),
      readOnly: given.has('read-only'),
      days: daysOf(given),
    },
  })
  return report(input, { title: 'client create', key: 'client' }, request, ({ credentials }) => [
    credentials.trimEnd(),
  ])
}

const list: Command = input => {
  keywords(input.words, {})
  const request = input.api.call('listClients')
  return report(input, { title: 'client list', key: 'clients' }, request, clients =>
    table([
      ['Name', 'Volumes', 'Access', 'Expires'],
      ...clients.map(({ name, volumes, readOnly, expires }) => [
        name,
        volumes.join(',') || '-',
        readOnly ? 'read-only' : 'read-write',
        expires.slice(0, 10),
      ]),
    ]),
  )
}

const revoke: Command = input => {
  const [name, ...rest] = input.words
  if (name === undefined || rest.length > 0) throw new UsageError('')
  const request = input.api.call('revokeClient', { name })
  return report(input, { title: 'client revoke', key: 'client' }, request, () => [
    'client revoke: success',
  ])
}

const renew: Command = input => {
  const [name, ...rest] = input.words
  if (name === undefined) throw new UsageError('')
  const days = daysOf(keywords(rest, { valued: ['days'] }))
  const request = input.api.call('renewClient', { name, body: { days } })
  return report(input, { title: 'client renew', key: 'client' }, request, ({ credentials }) => [
    credentials.trimEnd(),
  ])
}

const authorityStatus: Command = input => {
  keywords(input.words, {})
  const request = input.api.call('getClientAuthority')
  return report(
    input,
    { title: 'client authority status', key: 'authority' },
    request,
    authorityLines,
  )
}

function authorityStep(step: 'replace' | 'retire'): Command {
  const title = `client authority ${step}`
  return input => {
    const force = keywords(input.words, { flags: ['force'] }).has('force')
    const request = input.api.call(`${step}ClientAuthority`, { body: { force } })
    return report(input, { title, key: 'authority' }, request, reply => [
      `${title}: success`,
      ...authorityLines(reply),
    ])
  }
}

function daysOf(given: ReadonlyMap<string, string>): number | undefined {
  return countOf(given, 'days', text => readDuration(text, 'd') / readDuration('1d'))
}

function authorityLines({ current, previous, outdatedClients }: ClientAuthority): string[] {
  return [
    `Authority: ${current ?? '-'}`,
    `Trusted until it is retired: ${previous ?? '-'}`,
    `Clients to renew: ${outdatedClients.join(', ') || '-'}`,
  ]
}

function row(words: string, rest: string, help: string, run: Command): GrammarRow {
  return { words, pattern: `${words} ${rest}`.trim(), help, helpClass: 'client', run }
}

export const CLIENT_ROWS: readonly GrammarRow[] = [
  {
    ...row(
      'volume allow',
      '<VOLNAME> <HOST>[,<HOST>...]',
      'let root on these hosts or subnets mount a volume, by adding them to auth.allow',
      allow,
    ),
    helpClass: 'volume',
  },
  {
    ...row(
      'volume secure',
      '<VOLNAME> {on|off} [force]',
      'encrypt the traffic of a volume, and admit only its clients',
      secure,
    ),
    helpClass: 'volume',
  },
  row(
    'client create',
    '<NAME> <VOLNAME>[,<VOLNAME>...] [read-only] [days <COUNT>]',
    'print the credentials of a new client: key, certificate and authority',
    create,
  ),
  row('client list', '', 'show the clients, their volumes and their expiry', list),
  row('client revoke', '<NAME>', 'revoke the credentials of a client, and disconnect it', revoke),
  row('client renew', '<NAME> [days <COUNT>]', 'print new credentials for a client', renew),
  row(
    'client authority status',
    '',
    'show the authority of secure volumes, and the clients to renew',
    authorityStatus,
  ),
  row(
    'client authority replace',
    '[force]',
    'create a new authority, and trust both',
    authorityStep('replace'),
  ),
  row(
    'client authority retire',
    '[force]',
    'stop trusting the previous authority',
    authorityStep('retire'),
  ),
]
