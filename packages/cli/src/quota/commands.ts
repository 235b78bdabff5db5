/** `volume quota` and `volume inode-quota`, with GlusterFS's words (cli/src/cli-cmd-parser.c). */

import {
  ManagementError,
  type QuotaChange,
  type QuotaLimitKind,
  type QuotaView,
  readCount,
  readDuration,
  readIfValid,
} from '@ashlar/contract'
import { RefusedError } from '../api-client.ts'
import { type Command, type CommandInput, sure, UsageError } from '../command.ts'
import { type FailureForm, reporting, show, SUCCESS } from '../failure.ts'
import { chooseWord, type GrammarRow } from '../grammar.ts'
import { joinUnits } from '../management/words.ts'
import { parseSize } from '../sizes.ts'
import { cliOutput, element } from '../xml.ts'
import { limitElement, listLines } from './list.ts'

const TIMES = {
  'alert-time': 'alertSeconds',
  'soft-timeout': 'softTimeoutSeconds',
  'hard-timeout': 'hardTimeoutSeconds',
} as const
/** The fewest and the most arguments of each verb. */
const VERBS: Readonly<Record<string, readonly [number, number]>> = {
  enable: [0, 0],
  disable: [0, 0],
  list: [0, Infinity],
  'list-objects': [0, Infinity],
  'limit-usage': [1, 3],
  'limit-objects': [1, 3],
  remove: [1, 1],
  'remove-objects': [1, 1],
  recount: [0, 1],
  'default-soft-limit': [1, 1],
  'alert-time': [1, 1],
  'soft-timeout': [1, 1],
  'hard-timeout': [1, 1],
}
const DISABLE_QUESTION =
  'Disabling quota will delete all the quota configuration. Do you want to continue?'
const LIST_FAILED = 2

const FAILURE: FailureForm = {
  text: message =>
    `quota command failed : ${message}` +
    (message.includes('trusted.gfid') ? '\nplease enter the path relative to the volume' : ''),
  operation: { name: 'volQuota', output: message => message },
}

const volumeQuota: Command = async input => {
  const [name, word, ...rest] = input.words
  const values = joinUnits(rest)
  if (name === undefined || word === undefined) throw new UsageError('')
  const verb = chooseWord(Object.keys(VERBS), word) ?? ''
  const counts = VERBS[verb]
  if (counts === undefined) throw new UsageError(`Invalid quota option : ${word}`)
  if (verb.startsWith('limit-')) refuseSplitNumber(values.slice(1).join(' '))
  if (values.length < counts[0] || values.length > counts[1]) throw new UsageError('')
  const { api } = input
  const [first = '', value, soft] = values
  const kind = verb.endsWith('-objects') ? 'objects' : 'bytes'
  // Only the JSON output lists the limits.
  const brief = input.options.format !== 'json'
  const set = (body: QuotaChange): Promise<number> =>
    change(input, api.call('setQuota', { name, body }))
  switch (verb) {
    case 'enable':
      return set({ enabled: true })
    case 'disable':
      return sure(input, DISABLE_QUESTION) ? set({ enabled: false }) : 0
    case 'list':
    case 'list-objects':
      return list(input, name, kind, values.map(absolute))
    case 'limit-usage':
    case 'limit-objects': {
      const path = absolute(first)
      if (value === undefined) throw new UsageError('Please enter the limit value to be set')
      const hard = kind === 'bytes' ? parseSize(input, value) : objectCount(value)
      const body = {
        path,
        kind,
        hard,
        brief,
        softPercent: soft === undefined ? soft : percent(soft),
      } as const
      return change(input, api.call('setQuotaLimit', { name, body }))
    }
    case 'remove':
    case 'remove-objects':
      return change(
        input,
        api.call('removeQuotaLimit', { name, body: { path: absolute(first), kind, brief } }),
      )
    case 'recount':
      return change(
        input,
        api.call('recountQuota', { name, body: { path: values.map(absolute)[0] } }),
      )
    case 'default-soft-limit':
      return set({ defaultSoftPercent: percent(first) })
    default: {
      const seconds = readIfValid(readDuration, first)
      if (seconds === undefined)
        throw new UsageError(`Invalid argument ${first}. Please enter a valid string`)
      return set({ [TIMES[verb as keyof typeof TIMES]]: seconds })
    }
  }
}

const inodeQuota: Command = input => {
  const [name, word, ...rest] = input.words
  if (name === undefined || word === undefined || rest.length > 0) throw new UsageError('')
  if (word !== 'enable') throw new UsageError(`Invalid quota option : ${word}`)
  const enable = async (): Promise<QuotaView> => {
    const { options } = await input.api.call('getVolume', { name })
    const isOn = (wanted: string): boolean =>
      options.some(({ key, value }) => key === wanted && value === 'on')
    if (!isOn('features.quota'))
      throw refused('Quota is disabled. Enabling quota will enable inode quota')
    if (isOn('features.inode-quota')) throw refused('Inode Quota is already enabled')
    return input.api.call('setQuota', { name, body: { enabled: true } })
  }
  return change(input, enable())
}

function change(input: CommandInput, request: Promise<QuotaView>): Promise<number> {
  return reporting(input, FAILURE, async () => {
    const quota = await request
    return show(input, {
      json: { quota },
      xml: () => cliOutput(SUCCESS, [element('cliOp', 'volQuota')]),
      text: () => {
        input.terminal.out('volume quota : success')
        warn(input, quota.warnings ?? [])
      },
    })
  })
}

async function list(
  input: CommandInput,
  name: string,
  kind: QuotaLimitKind,
  paths: readonly string[],
): Promise<number> {
  const status = await reporting(input, FAILURE, async () => {
    const views: QuotaView[] = []
    for (const path of paths.length > 0 ? paths : [undefined])
      views.push(await input.api.call('getQuota', { name, query: { path } }))
    const first = views[0] as QuotaView
    if (
      first.directories.length === 0 &&
      (await input.api.call('getVolume', { name })).status !== 'started'
    )
      throw refused('Volume is stopped, start volume before executing quota command.')
    if (!first.enabled) throw refused('Quota is disabled, please enable quota')
    const directories = views
      .flatMap(view => view.directories)
      .filter(({ limits }) => paths.length > 0 || limits[kind] !== null)
    const warnings = [...new Set(views.flatMap(view => view.warnings ?? []))]
    const none = `No ${kind === 'bytes' ? '' : 'inode '}quota configured on volume ${name}`
    const empty = directories.length === 0
    return show(input, {
      json: { quota: { ...first, directories, warnings } },
      xml: () =>
        empty
          ? cliOutput({ ret: -1, errno: 0, message: none })
          : cliOutput(SUCCESS, [
              element(
                'volQuota',
                directories.map(each => limitElement(kind, each)),
              ),
            ]),
      text: () => {
        input.terminal.out(empty ? `quota: ${none}` : listLines(kind, directories).join('\n'))
        warn(input, warnings)
      },
    })
  })
  return status === 0 ? 0 : LIST_FAILED
}

function warn({ terminal }: CommandInput, warnings: readonly string[]): void {
  for (const warning of warnings) terminal.err(`Warning: ${warning}`)
}

function refused(message: string): RefusedError {
  return new RefusedError(new ManagementError('QUOTA_REFUSED', message).body)
}

function absolute(path: string): string {
  if (path.startsWith('/')) return path
  throw new UsageError('Please enter absolute path')
}

/** `100 000` would be a limit of 100, with a soft limit of 0%. */
function refuseSplitNumber(text: string): void {
  if (/^\d{1,3} (?!100$)\d{3}(?![\d%])/.test(text))
    throw new UsageError(
      `'${text}' is ambiguous: write the limit without blanks, and a soft limit with %`,
    )
}

function objectCount(word: string): number {
  const count = readIfValid(readCount, word) ?? 0
  if (count >= 1) return count
  throw new UsageError(`Please enter an integer value in the range 1 - ${Number.MAX_SAFE_INTEGER}`)
}

function percent(word: string): number {
  const value = Number(/^(\d+)%?$/.exec(word)?.[1])
  if (value <= 100) return value
  throw new UsageError('Please enter a correct value in the range of 0 to 100')
}

export const QUOTA_ROWS: readonly GrammarRow[] = [
  {
    words: 'volume quota',
    pattern:
      'volume quota <VOLNAME> {enable|disable|list [<PATH>...]|list-objects [<PATH>...]|' +
      'limit-usage <PATH> <SIZE> [<PERCENT>]|limit-objects <PATH> <NUMBER> [<PERCENT>]|' +
      'remove <PATH>|remove-objects <PATH>|recount [<PATH>]|default-soft-limit <PERCENT>|' +
      '{alert-time|soft-timeout|hard-timeout} <TIME>}',
    help: 'limit the bytes or the objects below directories, and show their usage',
    helpClass: 'quota',
    run: volumeQuota,
  },
  {
    words: 'volume inode-quota',
    pattern: 'volume inode-quota <VOLNAME> enable',
    help: 'add object limits to a volume whose quota was enabled before GlusterFS 3.7',
    helpClass: 'quota',
    run: inodeQuota,
  },
]
