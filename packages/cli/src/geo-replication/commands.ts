/** `volume geo-replication`, with GlusterFS's verbs and messages, and Ashlar's for pairing and failover. */

import { type GeoCommand, type GeoSession, readDate, readIfValid } from '@ashlar/contract'
import { RefusedError } from '../api-client.ts'
import { type Command, type CommandInput, sure, UsageError } from '../command.ts'
import { reporting, show, SUCCESS } from '../failure.ts'
import { chooseWord, type GrammarRow } from '../grammar.ts'
import { waitIfAsked } from '../jobs/wait.ts'
import { cliOutput, element } from '../xml.ts'
import { statusLines, statusXml } from './status.ts'

const FAILED = 'geo-replication command failed'
const DOING: Readonly<Record<GeoCommand['action'], string>> = {
  create: 'Creating',
  start: 'Starting',
  stop: 'Stopping',
  pause: 'Pausing',
  resume: 'Resuming',
  delete: 'Deleting',
  failback: 'Reversing',
}
const SESSION_VERBS = ['status', 'config', ...Object.keys(DOING), 'accept']
/** A failback waits for a snapshot. */
const REPLY_SECONDS_MAX = 1860

interface Target {
  readonly name: string
  /** `HOST::VOLUME`. */
  readonly secondary: string
  readonly user: string | undefined
  /** As it was typed. */
  readonly url: string
}

const geoReplication: Command = async input => {
  const { terminal, options } = input
  const status = await reporting(input, { text: message => message, documentFails: true }, () =>
    run(input),
  )
  if (status !== 0 && options.format === 'text') terminal.out(FAILED)
  return status
}

function run(input: CommandInput): Promise<number> {
  const [name, second, ...rest] = input.words
  if (name === undefined) throw new UsageError('')
  if (second?.includes('::') !== true) {
    if (name === 'status' && second !== 'status')
      return showStatus(input, undefined, undefined, input.words.slice(1))
    if (second === 'status') return showStatus(input, name, undefined, rest)
    if (second === 'failback')
      throw new UsageError(
        `Name the old primary: volume geo-replication ${name} HOST::VOLUME failback`,
      )
    const force = second === 'promote' && rest.join(' ') === 'force'
    if (rest.length > 0 && !force) throw new UsageError('')
    return onSecondary(input, name, second, force)
  }
  const [, user, secondary = ''] = /^(?:ssh:\/\/)?(?:([^@]+)@)?(.*)$/s.exec(second) ?? []
  const target = { name, secondary, user, url: second }
  const [word = '', ...words] = rest
  const verb = chooseWord(SESSION_VERBS, word)
  if (verb === 'status') return showStatus(input, name, target, words)
  if (verb === 'config') return configure(input, target, words)
  if (verb === 'accept') return accept(input, target, words)
  if (verb === undefined) throw new UsageError('')
  return command(input, target, verb as GeoCommand['action'], words)
}

async function onSecondary(
  input: CommandInput,
  name: string,
  verb: string | undefined,
  force: boolean,
): Promise<number> {
  const { api } = input
  if (verb === 'invite') {
    const { token } = await api.call('inviteGeoPrimary', { name })
    const lines = [
      `On the primary, run 'gluster volume geo-replication VOLUME HOST::${name} accept TEXT' with the text below.`,
      `It is a secret: its holder can overwrite ${name}.`,
      token,
    ]
    return succeed(input, { invitation: token }, lines, { secondary: name, invitation: token })
  }
  if (verb !== 'promote' && verb !== 'revoke') throw new UsageError('')
  if (
    verb === 'promote' &&
    !sure(
      input,
      `Volume ${name} will be writable, and refuse its primary. Do you want to continue?`,
    )
  )
    return 0
  const view = await (verb === 'promote'
    ? api.call('promoteGeoSecondary', { name, query: { force } })
    : api.call('revokeGeoInvitation', { name }))
  const line =
    verb === 'promote'
      ? `Volume ${name} has been promoted, and is writable`
      : `The invitation of ${name} has been revoked`
  return succeed(input, view, [line], { secondary: name })
}

async function accept(
  input: CommandInput,
  { name, secondary }: Target,
  words: readonly string[],
): Promise<number> {
  const [token] = words
  if (token === undefined || words.length > 1) throw new UsageError('')
  const view = await input.api.call('acceptGeoInvitation', { name, secondary, body: { token } })
  return succeed(input, view, [`${name} is paired with ${secondary}`], { primary: name, secondary })
}

async function command(
  input: CommandInput,
  target: Target,
  action: GeoCommand['action'],
  words: readonly string[],
): Promise<number> {
  const { name, secondary, user, url } = target
  const rest = [...words]
  const take = (word: string): boolean => rest[0] === word && rest.shift() !== undefined
  const notices: string[] = []
  if (action === 'create') {
    const port = take('ssh-port') && /^\d+$/.test(rest[0] ?? '') && rest.shift() !== undefined
    const pem = !take('no-verify') && take('push-pem')
    if (port || pem || (user ?? 'root') !== 'root')
      notices.push('Ashlar uses no ssh: the user, ssh-port and push-pem have no effect')
  }
  const resetSyncTime = action === 'delete' && take('reset-sync-time')
  const force = take('force')
  if (rest.length > 0) throw new UsageError('')
  if (
    action === 'failback' &&
    !sure(input, `${secondary} will be overwritten by ${name}. Do you want to continue?`)
  )
    return 0
  const body = { action, force, resetSyncTime, ...(user !== undefined && { user }) }
  const view = await input.api.call('commandGeoSession', { name, secondary, body })
  if (action === 'failback' && input.options.wait === true) await awaitFailback(input, name)
  const line = `${DOING[action]} geo-replication session between ${name} & ${url} has been successful`
  const warnings = [...notices, ...(view.warnings ?? [])]
  return succeed(input, { ...view, warnings }, [line], { primary: name, secondary: url })
}

async function awaitFailback(input: CommandInput, name: string): Promise<void> {
  const jobs = await input.api.call('listJobs')
  const started = jobs.find(({ kind, volume }) => kind === 'failback' && volume === name)
  const job = started && (await waitIfAsked(input, started))
  if (job?.state === 'completed') return
  const message = `The failback has not completed. ${job?.reason ?? 'See its status.'}`
  throw new RefusedError({ code: 'GEO_REPLICATION_REFUSED', message, exitStatus: 1 })
}

async function configure(
  input: CommandInput,
  target: Target,
  words: readonly string[],
): Promise<number> {
  const { name, secondary, url } = target
  const [key, ...values] = words
  if (key === undefined || (values.length === 0 && !key.startsWith('!')))
    return showConfig(input, target, key)
  if (key.startsWith('!') && values.length > 0) throw new UsageError('')
  const text = values.join(' ')
  const value = key.startsWith('!') ? null : key === 'checkpoint' ? checkpointOf(text) : text
  const body = { key: key.replace(/^!/, ''), value }
  const view = await input.api.call('configureGeoSession', { name, secondary, body })
  return succeed(input, view, ['geo-replication config updated successfully'], {
    primary: name,
    secondary: url,
  })
}

/** A date is in the local time of this machine. */
function checkpointOf(text: string): string {
  return String(readIfValid(readDate, text) ?? text)
}

async function showConfig(
  input: CommandInput,
  target: Target,
  key: string | undefined,
): Promise<number> {
  const { name, secondary } = target
  const { sessions } = await input.api.call('getGeoReplication', { query: { volume: name } })
  const session = sessions.find(each => each.secondary === secondary && isCreated(each))
  const refuse = (message: string): RefusedError =>
    new RefusedError({ code: 'GEO_REPLICATION_REFUSED', message, exitStatus: 1 })
  if (session === undefined)
    throw refuse(`Geo-replication session between ${name} and ${secondary} does not exist.`)
  const all = Object.entries(session.config)
    .map(([each, value]) => [each.replaceAll('-', '_'), value] as const)
    .sort(([one], [other]) => (one < other ? -1 : 1))
  const shown = all.filter(([each]) => key === undefined || each === key.replaceAll('-', '_'))
  if (key !== undefined && shown.length === 0) throw refuse(`Invalid option ${key}`)
  return show(input, {
    json: { config: Object.fromEntries(shown) },
    xml: () =>
      cliOutput(SUCCESS, [
        element('geoRep', [
          element(
            'config',
            shown.map(([each, value]) => element(each, value)),
          ),
        ]),
      ]),
    text: () =>
      input.terminal.out(
        shown.map(([each, value]) => (key === undefined ? `${each}:${value}` : value)).join('\n'),
      ),
  })
}

async function showStatus(
  input: CommandInput,
  volume: string | undefined,
  target: Target | undefined,
  words: readonly string[],
): Promise<number> {
  const detail = words[0] === 'detail'
  if (words.length > Number(detail)) throw new UsageError('')
  const overview = await input.api.call('getGeoReplication', { query: { volume } })
  const sessions = overview.sessions.filter(
    each => isCreated(each) && (target === undefined || each.secondary === target.secondary),
  )
  const secondaries = target === undefined ? overview.secondaries : []
  const which =
    target === undefined
      ? volume === undefined
        ? ''
        : ` for ${volume}`
      : ` between ${volume} and ${target.url}`
  const nothing = sessions.length + secondaries.length === 0
  show(input, {
    json: { sessions, secondaries },
    xml: () => cliOutput(SUCCESS, [statusXml(sessions)]),
    text: () =>
      input.terminal.out(
        nothing
          ? `No active geo-replication sessions${which}`
          : statusLines({ sessions, secondaries }, detail).join('\n'),
      ),
  })
  return nothing && input.options.format === 'text' ? 1 : 0
}

function isCreated({ state }: GeoSession): boolean {
  return state !== 'paired'
}

function succeed(
  input: CommandInput,
  reply: object & {
    readonly warnings?: readonly string[] | undefined
    readonly invitation?: string
  },
  lines: readonly string[],
  elements: Readonly<Record<string, string>>,
): number {
  return show(input, {
    json: { geoRep: reply },
    xml: () =>
      cliOutput(SUCCESS, [
        element(
          'geoRep',
          Object.entries(elements).map(([key, value]) => element(key, value)),
        ),
      ]),
    text: () => {
      for (const warning of reply.warnings ?? []) input.terminal.err(`Note: ${warning}`)
      input.terminal.out(lines.join('\n'))
    },
  })
}

export const GEO_REPLICATION_ROW: GrammarRow = {
  words: 'volume geo-replication',
  pattern:
    'volume geo-replication [<VOLNAME>] [<HOST>::<VOLNAME>] {status [detail]|invite|revoke|promote [force]|' +
    'accept <TEXT>|create [no-verify] [force]|start [force]|stop [force]|pause [force]|resume [force]|' +
    'config [[!]<KEY> [<VALUE>]]|delete [reset-sync-time]|failback [force]}',
  help: 'copy a volume continuously to a secondary in another pool; invite, revoke and promote run there',
  helpClass: 'volume',
  timeoutSeconds: REPLY_SECONDS_MAX,
  run: geoReplication,
}
