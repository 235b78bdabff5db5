/** `alert add`, `list`, `test` and `delete`. */

import { readFileSync } from 'node:fs'
import {
  type AlertDestination,
  CHAT_KINDS,
  CHAT_TITLES,
  type ChatKind,
  type MailSecurity,
  type OperationRequest,
} from '@ashlar/contract'
import { decodeEditedText, isMisdecoded } from '@ashlar/core'
import { type Command, type CommandInput, UsageError } from '../command.ts'
import { report } from '../management/output.ts'
import { keywords } from '../management/words.ts'
import { idOf, reportDeliveryTest } from './deliveries.ts'

type Settings = OperationRequest<'addAlertDestination'>['body']

const MAIL_KEYWORDS = [
  'server',
  'security',
  'from',
  'helo',
  'user',
  'password-file',
  'ca-file',
  'severity',
  'name',
]
const PASSWORD = /^-*pass(word)?([=:]|$)/i
/** It begins with TLS, so a client that waits for a greeting gets none. */
const TLS_PORT = '465'
/** An IPv6 address needs brackets. */
const SERVER = /^(?:\[(.+)\]|([^:]+))(?::(\d+))?$/

export const alertAdd: Command = input => {
  const [kind, target, ...rest] = input.words
  const chat = CHAT_KINDS.find(each => each === kind)
  if (target === undefined || (kind !== 'mail' && chat === undefined)) throw new UsageError('')
  const body =
    chat === undefined ? mailSettings(input, target, rest) : chatSettings(chat, target, rest)
  const request = input.api.call('addAlertDestination', { body })
  return report(input, { title: 'alert add', key: 'destination' }, request, ({ id }) => [
    `alert add: success: ${id}`,
    `Try it with 'gluster alert test ${id}'.`,
  ])
}

export const alertList: Command = input => {
  keywords(input.words, {})
  const request = input.api.call('listAlertDestinations')
  return report(input, { title: 'alert list', key: 'destinations' }, request, all => [
    all.map(destinationText).join('\n\n') || 'No destinations of alerts present',
  ])
}

export const alertTest: Command = input =>
  reportDeliveryTest(
    input,
    'alert test',
    input.api.call('testAlertDestination', { id: idOf(input) }),
  )

export const alertDelete: Command = input => {
  const request = input.api.call('deleteAlertDestination', { id: idOf(input) })
  return report(input, { title: 'alert delete', key: 'destination' }, request, () => [
    'alert delete: success',
  ])
}

/** glusterd checks the values. */
function chatSettings(kind: ChatKind, url: string, words: readonly string[]): Settings {
  const given = keywords(words, { valued: ['ca-file', 'severity', 'name'] })
  const file = given.get('ca-file')
  const authority = file === undefined ? undefined : readText(file)
  const severity = given.get('severity') as Settings['severity']
  return { kind, name: given.get('name'), url, authority, severity }
}

function mailSettings(input: CommandInput, recipients: string, words: readonly string[]): Settings {
  // Before `keywords`, which would quote the password as an unknown argument.
  if (words.some((word, n) => PASSWORD.test(word) && n % 2 === 0))
    throw new UsageError('Other users can read a command line. Use password-file <FILE>.')
  const given = keywords(words, { valued: MAIL_KEYWORDS })
  const [, bracketed, host = bracketed, port] = SERVER.exec(given.get('server') ?? '') ?? []
  if (host === undefined)
    throw new UsageError('Name the SMTP server, as in: server smtp.example.com:587')
  const [passwordFile, authorityFile] = [given.get('password-file'), given.get('ca-file')]
  return {
    kind: 'mail',
    name: given.get('name'),
    to: recipients
      .split(/[,;]/)
      .map(each => each.trim())
      .filter(each => each !== ''),
    from: given.get('from'),
    helo: given.get('helo'),
    host,
    port: port === undefined ? undefined : Number(port),
    security: (given.get('security') ?? (port === TLS_PORT ? 'tls' : undefined)) as
      | MailSecurity
      | undefined,
    severity: given.get('severity') as Settings['severity'],
    user: given.get('user'),
    password: passwordFile === undefined ? undefined : readPassword(input, passwordFile),
    authority: authorityFile === undefined ? undefined : readText(authorityFile),
  }
}

/** The first line of the file, or of standard input for `-`. */
function readPassword({ terminal }: CommandInput, file: string): string {
  const [password] = (file === '-' ? (terminal.readLine() ?? '') : readText(file)).split('\n')
  const line = `The first line of ${file === '-' ? 'the input' : file}`
  if (!password) throw new UsageError(`${line} has no password`)
  if (isMisdecoded(password))
    throw new UsageError(`${line} is neither UTF-8 nor UTF-16. Save it as UTF-8.`)
  if (password !== password.trim())
    terminal.err(`Warning: ${line} begins or ends with a space, which is part of the password.`)
  return password
}

function readText(file: string): string {
  try {
    return decodeEditedText(readFileSync(file))
  } catch (error) {
    throw new UsageError(`${file} cannot be read: ${(error as NodeJS.ErrnoException).code}`)
  }
}

function destinationText(destination: AlertDestination): string {
  const { id, name, kind, target, severity, pending, lastAttempt: last } = destination
  const result = last?.failure === null ? 'delivered' : `failed: ${last?.failure}`
  return [
    `ID: ${id}`,
    ...(name === undefined ? [] : [`Name: ${name}`]),
    `${kind === 'mail' ? 'Mail to' : `${CHAT_TITLES[kind]} webhook at`}: ${target}`,
    `Least severity: ${severity}`,
    `Last attempt: ${last === null ? 'none yet' : `${last.time}, ${result}`}`,
    `Pending alerts: ${pending}`,
  ].join('\n')
}
