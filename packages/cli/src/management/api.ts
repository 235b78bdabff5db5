/** `gluster api`: the TLS listener, its tokens and the audit log. */

import { resolve } from 'node:path'
import type { ApiStatus } from '@ashlar/contract'
import { type Command, UsageError } from '../command.ts'
import type { GrammarRow } from '../grammar.ts'
import { report, table } from './output.ts'
import { countOf, keywords } from './words.ts'

const enable: Command = input => {
  const given = keywords(input.words, { valued: ['port', 'cert', 'key'], flags: ['new-authority'] })
  const [cert, key] = [given.get('cert'), given.get('key')]
  if ((cert === undefined) !== (key === undefined)) throw new UsageError('Give both cert and key')
  const request = input.api.call('enableApi', {
    body: {
      port: countOf(given, 'port'),
      certificate:
        cert === undefined || key === undefined
          ? undefined
          : { certFile: resolve(cert), keyFile: resolve(key) },
      newAuthority: given.has('new-authority'),
    },
  })
  return report(input, { title: 'api enable', key: 'api' }, request, reply => [
    'api enable: success',
    ...statusLines(reply),
  ])
}

const disable: Command = input => {
  keywords(input.words, {})
  const request = input.api.call('disableApi')
  return report(input, { title: 'api disable', key: 'api' }, request, () => [
    'api disable: success',
  ])
}

const status: Command = input => {
  keywords(input.words, {})
  return report(
    input,
    { title: 'api status', key: 'api' },
    input.api.call('getApiStatus'),
    statusLines,
  )
}

const createToken: Command = input => {
  const [name = '', role, ...rest] = input.words
  if (role !== 'admin' && role !== 'read-only' && role !== 'quota') throw new UsageError('')
  if (rest.length !== (role === 'quota' ? 1 : 0)) throw new UsageError('')
  const request = input.api.call('createToken', { body: { name, role, volume: rest[0] } })
  return report(input, { title: 'api token create', key: 'token' }, request, ({ token }) => [
    'api token create: success. Store the token now: it is not shown again.',
    token,
  ])
}

const listTokens: Command = input => {
  keywords(input.words, {})
  const request = input.api.call('listTokens')
  return report(input, { title: 'api token list', key: 'tokens' }, request, tokens =>
    table([
      ['Name', 'Role', 'Created'],
      ...tokens.map(({ name, role, volume, created }) => [
        name,
        role === 'quota' ? `quota:${volume ?? '(deleted)'}` : role,
        created,
      ]),
    ]),
  )
}

const revokeToken: Command = input => {
  const [name, ...rest] = input.words
  if (name === undefined || rest.length > 0) throw new UsageError('')
  const request = input.api.call('revokeToken', { name })
  return report(input, { title: 'api token revoke', key: 'token' }, request, () => [
    'api token revoke: success',
  ])
}

const audit: Command = input => {
  const limit = countOf(keywords(input.words, { valued: ['limit'] }), 'limit')
  const request = input.api.call('listAuditEntries', { query: { limit } })
  return report(input, { title: 'api audit', key: 'audit' }, request, ({ entries }) =>
    table([
      ['Time', 'Caller', 'Address', 'Status', 'Request'],
      ...entries
        .toReversed()
        .map(({ time, caller, address, status: code, method, url, body = '' }) => [
          time,
          caller ?? '-',
          address ?? '-',
          String(code),
          // A caller's text must not send control sequences to the terminal.
          `${method} ${url} ${body}`.replace(/\p{Cc}/gu, '?'),
        ]),
    ]),
  )
}

function statusLines({ enabled, certFile, authorityFile, servers }: ApiStatus): string[] {
  if (!enabled) return ['API: disabled']
  return [
    'API: enabled',
    certFile === null ? `Authority: ${authorityFile}` : `Certificate: ${certFile}`,
    '',
    ...table([
      ['URL', 'Listening', 'Problem'],
      ...servers.map(({ url, listening, reason = '-' }) => [url, listening ? 'yes' : 'no', reason]),
    ]),
  ]
}

function row(words: string, rest: string, help: string, run: Command): GrammarRow {
  return { words, pattern: `${words} ${rest}`.trim(), help, helpClass: 'api', run }
}

export const API_ROWS: readonly GrammarRow[] = [
  row(
    'api enable',
    '[port <PORT>] [cert <FILE> key <FILE>] [new-authority]',
    'serve the API, the metrics and the console over TLS on every server',
    enable,
  ),
  row('api disable', '', 'close the TLS listeners; tokens stay', disable),
  row('api status', '', 'show the address of each server, and whether it listens', status),
  row(
    'api token create',
    '<NAME> {admin|read-only|quota <VOLNAME>}',
    'create a token and print it',
    createToken,
  ),
  row('api token list', '', 'show the names and roles of all tokens', listTokens),
  row('api token revoke', '<NAME>', 'revoke a token, and end its sessions', revokeToken),
  row('api audit', '[limit <COUNT>]', 'show the latest changes and logins on all servers', audit),
]
