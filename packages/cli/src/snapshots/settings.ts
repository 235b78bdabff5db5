/** `snapshot config`, `snapshot schedule` and `volume barrier`. */

import {
  readCount,
  readIfValid,
  type SnapshotConfig,
  type SnapshotConfigChange,
  snapshotPeriod,
  type SnapshotRetention,
  SNAPSHOTS_MAX,
  type SnapshotSchedule,
} from '@ashlar/contract'
import { type Command, type CommandInput, sure, UsageError } from '../command.ts'
import { reporting, show, SUCCESS } from '../failure.ts'
import { report, table } from '../management/output.ts'
import { confirm } from '../terminal.ts'
import { cliOutput, element } from '../xml.ts'
import { canAnswer } from './can-answer.ts'
import { type Output, reportSnapshot } from './output.ts'

const HARD = 'snap-max-hard-limit'
const SOFT = 'snap-max-soft-limit'
const KEYS = [HARD, SOFT, 'auto-delete', 'activate-on-create']
const LIMIT_QUESTION =
  'A lower limit can refuse new snapshots, or make auto-delete remove old ones. Do you want to continue?'

export const snapshotConfig: Command = async input => {
  const [first] = input.words
  const volume = first === undefined || KEYS.includes(first) ? undefined : first
  const pairs = parsePairs(input.words.slice(volume === undefined ? 0 : 1), KEYS)
  if (pairs.size === 0) {
    return reportSnapshot(input, 'Snapshot Config ', async () =>
      configOutput(await input.api.call('getSnapshotConfig', { query: { volume } })),
    )
  }
  const number = (key: string, max: number): number | undefined =>
    pairs.has(key) ? parseCount(key, pairs.get(key)?.replace(/%$/, ''), max) : undefined
  const toggle = (key: string): boolean | undefined =>
    pairs.has(key) ? parseSwitch(pairs.get(key)) : undefined
  const body: SnapshotConfigChange = {
    volume,
    hardLimit: number(HARD, SNAPSHOTS_MAX),
    softLimitPercent: number(SOFT, 100),
    autoDelete: toggle('auto-delete'),
    activateOnCreate: toggle('activate-on-create'),
  }
  const hasLimit = pairs.has(HARD) || pairs.has(SOFT)
  if (hasLimit && !sure(input, LIMIT_QUESTION)) return 0
  return reportSnapshot(input, 'Snapshot Config ', async () => {
    const config = await input.api.call('setSnapshotConfig', { body })
    const value = (tag: string, key: string): ReturnType<typeof element> | undefined =>
      pairs.has(key) ? element(tag, pairs.get(key)) : undefined
    const values = [
      value('newHardLimit', HARD),
      value('newSoftLimit', SOFT),
      value('autoDelete', 'auto-delete'),
      value('activateOnCreate', 'activate-on-create'),
    ]
    const scope =
      volume === undefined
        ? element('systemConfig', values)
        : element('volumeConfig', [element('name', volume), ...values])
    const what = [...pairs.keys()].join(' & ')
    const outcome = hasLimit ? `for ${volume ?? 'System'} set successfully` : 'successfully set'
    return {
      json: { config },
      xml: element('snapConfig', [scope]),
      text: [`snapshot config: ${what} ${outcome}`],
    }
  })
}

export const snapshotSchedule: Command = async input => {
  const [name, ...rest] = input.words
  const { api } = input
  if (name === undefined || rest.length === 0) {
    const schedules = api.call('listSnapshotSchedules', { query: { volume: name } })
    return reportSchedule(input, 'schedules', schedules, scheduleLines)
  }
  if (rest.join(' ') === 'off') {
    return reportSchedule(input, 'schedule', api.call('deleteSnapshotSchedule', { name }), () => [
      `snapshot schedule: ${name}: success: the schedule has ended, and its snapshots stay`,
    ])
  }
  const counts = [...parsePairs(rest, snapshotPeriod.options)]
  const keep: SnapshotRetention = Object.fromEntries(
    counts.map(([period, count]) => [period, parseCount(period, count, SNAPSHOTS_MAX)]),
  )
  const accepted = acceptsDeletions(input, name, keep)
  // A failed preview is reported as the command's failure.
  if (!(await accepted.catch(() => true))) return 0
  const schedule = accepted.then(() => api.call('setSnapshotSchedule', { name, body: { keep } }))
  return reportSchedule(input, 'schedule', schedule, set => [
    `snapshot schedule: ${name}: success`,
    ...scheduleLines([set]),
    ...(set.deletes ?? []).map(each => `Deleting the snapshot ${each}`),
  ])
}

async function acceptsDeletions(
  { api, options, terminal }: CommandInput,
  name: string,
  keep: SnapshotRetention,
): Promise<boolean> {
  if (options.script || options.format !== 'text' || !(await canAnswer())) return true
  const { deletes = [] } = await api.call('planSnapshotSchedule', { name, body: { keep } })
  if (deletes.length === 0) return true
  terminal.out(['The new schedule replaces the present one, and deletes:', ...deletes].join('\n  '))
  return confirm(terminal, 'Do you want to continue?')
}

export const volumeBarrier: Command = async input => {
  const [name, value] = input.words
  if (name === undefined || value === undefined || input.words.length > 2) throw new UsageError('')
  const options = [{ key: 'features.barrier', value: parseSwitch(value) ? 'enable' : 'disable' }]
  const failure = (message: string): string => `volume barrier: command unsuccessful : ${message}`
  return reporting(input, { text: failure }, async () => {
    const volume = await input.api.call('setVolumeOptions', { name, body: { options } })
    return show(input, {
      json: { volume },
      xml: () => cliOutput(SUCCESS),
      text: () => input.terminal.out('volume barrier: command successful'),
    })
  })
}

function configOutput(config: SnapshotConfig): Output {
  const word = (on: boolean): string => (on ? 'enable' : 'disable')
  const percent = `${config.softLimitPercent}%`
  const system = [
    [HARD, 'hardLimit', config.hardLimit],
    [SOFT, 'softLimit', percent],
    ['auto-delete', 'autoDelete', word(config.autoDelete)],
    ['activate-on-create', 'activateOnCreate', word(config.activateOnCreate)],
  ] as const
  const volumes = config.volumes.map(each =>
    element('volume', [
      element('name', each.volume),
      element('hardLimit', each.hardLimit),
      element('effectiveHardLimit', each.effectiveHardLimit),
      element('softLimit', each.effectiveSoftLimit),
    ]),
  )
  return {
    json: { config },
    xml: element('snapConfig', [
      element(
        'systemConfig',
        system.map(([, tag, value]) => element(tag, value)),
      ),
      element('volumeConfig', volumes),
    ]),
    text: [
      '',
      'Snapshot System Configuration:',
      ...system.map(([key, , value]) => `${key} : ${value}`),
      '',
      'Snapshot Volume Configuration:',
      ...config.volumes.flatMap(each => [
        '',
        `Volume : ${each.volume}`,
        `${HARD} : ${each.hardLimit}`,
        `Effective ${HARD} : ${each.effectiveHardLimit}`,
        `Effective ${SOFT} : ${each.effectiveSoftLimit} (${percent})`,
      ]),
    ],
  }
}

function reportSchedule<T>(
  input: CommandInput,
  key: string,
  request: Promise<T>,
  text: (reply: T) => readonly string[],
): Promise<number> {
  return report(input, { title: 'snapshot schedule', key }, request, text)
}

function scheduleLines(schedules: readonly SnapshotSchedule[]): string[] {
  if (schedules.length === 0) return ['No snapshots are scheduled']
  const time = (iso: string | null): string => iso?.slice(0, 16).replace('T', ' ') ?? '-'
  return table([
    ['VOLUME', 'KEEPS', 'LAST (UTC)', 'NEXT (UTC)', 'FAILURE'],
    ...schedules.map(({ volume, keep, last, next, failure }) => [
      volume,
      Object.entries(keep).flat().join(' '),
      time(last),
      time(next),
      failure ?? '-',
    ]),
  ])
}

function parsePairs(words: readonly string[], keys: readonly string[]): Map<string, string> {
  const pairs = new Map<string, string>()
  for (let at = 0; at < words.length; at += 2) {
    const [key = '', value] = words.slice(at, at + 2)
    if (!keys.includes(key)) throw new UsageError(`${key} is not one of ${keys.join(', ')}`)
    if (value === undefined || pairs.has(key))
      throw new UsageError(`${key} needs exactly one value`)
    pairs.set(key, value)
  }
  return pairs
}

export function parseCount(
  key: string,
  word: string | undefined,
  max: number,
  read = readCount,
): number {
  const count = readIfValid(read, word ?? '') ?? 0
  if (count >= 1 && count <= max) return count
  throw new UsageError(`Invalid ${key} ${word}. Expected range 1 - ${max}`)
}

function parseSwitch(word: string | undefined): boolean {
  if (word !== 'enable' && word !== 'disable')
    throw new UsageError(`${word} is neither enable nor disable`)
  return word === 'enable'
}
