/** `volume bitrot`, with GlusterFS's words. GlusterFS has no XML for it; Ashlar's follows the JSON. */

import {
  type BitrotChange,
  type BitrotView,
  type BrickScrub,
  printable,
  readCount,
  readDuration,
  readIfValid,
  scrubFrequency,
  scrubThrottle,
  SIGNER_THREADS_MAX,
  SIGNING_SECONDS_MAX,
} from '@ashlar/contract'
import { RefusedError } from '../api-client.ts'
import { type Command, type CommandInput, UsageError } from '../command.ts'
import { chooseWord, type GrammarRow } from '../grammar.ts'
import { report } from '../management/output.ts'
import { joinUnits } from '../management/words.ts'

const VERBS = [
  'enable',
  'disable',
  'signing-time',
  'signer-threads',
  'scrub-throttle',
  'scrub-frequency',
  'scrub',
]
const RULE = '='.repeat(57)

const volumeBitrot: Command = input => {
  const [name, word, ...values] = input.words
  const [value, ...rest] = joinUnits(values)
  if (name === undefined || word === undefined || rest.length > 0) throw new UsageError('')
  const verb = chooseWord(VERBS, word)
  const set = (body: BitrotChange, text: string): Promise<number> =>
    show(input, input.api.call('setBitrot', { name, body }), () => [`volume bitrot: ${text}`])
  const isSet = `${verb} is set to ${value} successfully for volume ${name}`
  switch (verb) {
    case 'enable':
    case 'disable':
      if (value !== undefined) throw new UsageError('')
      return set({ enabled: verb === 'enable' }, `success bitrot ${verb}d for volume ${name}`)
    case 'signing-time':
      return set(
        { signingSeconds: count(verb, value, SIGNING_SECONDS_MAX, readDuration) },
        'success',
      )
    case 'signer-threads':
      return set({ signerThreads: count(verb, value, SIGNER_THREADS_MAX) }, 'success')
    case 'scrub-throttle':
      return set({ throttle: choice(verb, value, scrubThrottle.options) }, isSet)
    case 'scrub-frequency':
      return set({ frequency: choice(verb, value, scrubFrequency.options) }, isSet)
    case 'scrub':
      break
    default:
      throw new UsageError(`Invalid bit rot option : ${word}`)
  }
  const action = choice(verb, value, ['pause', 'resume', 'status', 'ondemand'] as const)
  if (action === 'status') return show(input, enabledStatus(input, name), statusLines)
  if (action !== 'ondemand')
    return set({ paused: action === 'pause' }, `scrubber ${action}d for volume ${name}`)
  const started = [`volume bitrot: scrubber started ondemand for volume ${name}`]
  return show(input, input.api.call('startScrub', { name }), () => started)
}

function show(
  input: CommandInput,
  request: Promise<BitrotView>,
  lines: (view: BitrotView) => readonly string[],
): Promise<number> {
  const failure = (message: string): string => `Bitrot command failed : ${message}`
  return report(input, { title: 'volume bitrot', key: 'bitrot', failure }, request, lines)
}

async function enabledStatus({ api }: CommandInput, name: string): Promise<BitrotView> {
  const view = await api.call('getBitrot', { name })
  if (view.enabled) return view
  const message = `Bitrot is not enabled on volume ${name}`
  throw new RefusedError({ code: 'BITROT_REFUSED', message, exitStatus: 1 })
}

function count(verb: string, word: string | undefined, max: number, read = readCount): number {
  if (word === undefined) throw new UsageError(`Missing ${verb} value for bitrot option`)
  const value = readIfValid(read, word) ?? 0
  if (value >= 1 && value <= max) return value
  throw new UsageError(`${verb} must be a number from 1 to ${max}, not ${word}`)
}

function choice<T extends string>(verb: string, word: string | undefined, words: readonly T[]): T {
  if (word === undefined) throw new UsageError(`Missing ${verb} value for bitrot option`)
  if (words.includes(word as T)) return word as T
  throw new UsageError(`Invalid ${verb} option for bitrot`)
}

function statusLines({ volume, paused, throttle, frequency, bricks }: BitrotView): string[] {
  const progress = bricks.some(({ scrubbing }) => scrubbing) ? 'In Progress' : 'Idle'
  const log = (bricks.find(({ server }) => server === 'localhost') ?? bricks[0])?.log ?? 'N/A'
  const servers = [...new Set(bricks.map(({ server }) => server))]
  const lines = [
    `Volume name : ${volume}`,
    `State of scrub: ${paused ? 'pause' : `Active (${progress})`}`,
    `Scrub impact: ${throttle}`,
    `Scrub frequency: ${frequency}`,
    `Bitrot error log location: ${log}`,
    `Scrubber error log location: ${log}`,
    ...servers.flatMap(name =>
      serverLines(
        name,
        bricks.filter(({ server }) => server === name),
      ),
    ),
    RULE,
  ]
  return ['', lines.join('\n\n'), '']
}

function serverLines(server: string, bricks: readonly BrickScrub[]): string[] {
  const sum = (key: 'files' | 'skipped' | 'errors' | 'repaired'): number =>
    bricks.reduce((total, brick) => total + brick[key], 0)
  const complete = bricks.every(({ last }) => last !== null)
  const latest = (key: 'ended' | 'seconds'): number =>
    Math.round(Math.max(...bricks.map(({ last }) => last?.[key] ?? 0)))
  const ended = `${new Date(latest('ended') * 1000).toISOString().slice(0, 19).replace('T', ' ')} +0000`
  const seconds = complete ? latest('seconds') : 0
  const duration = [seconds / 86_400, (seconds / 3600) % 24, (seconds / 60) % 60, seconds % 60]
  const damaged = bricks.flatMap(brick =>
    brick.damaged.map(
      ({ gfid, path, reason }) =>
        `${gfid} ==> BRICK: ${brick.path}\n path: ${printable(path ?? 'unknown')}` +
        (reason === null ? '' : `\n not repaired: ${printable(reason)}`),
    ),
  )
  return [
    RULE,
    `Node: ${server}`,
    `Number of Scrubbed files: ${sum('files')}`,
    `Number of Skipped files: ${sum('skipped')}`,
    `Last completed scrub time: ${complete ? ended : 'Scrubber pending to complete.'}`,
    `Duration of last scrub (D:M:H:M:S): ${duration.map(Math.floor).join(':')}`,
    `Error count: ${sum('errors')}`,
    ...(sum('repaired') > 0 ? [`Number of Repaired files: ${sum('repaired')}`] : []),
    ...(damaged.length > 0 ? ["Corrupted object's [GFID]:", ...damaged] : []),
  ]
}

export const BITROT_ROW: GrammarRow = {
  words: 'volume bitrot',
  pattern:
    'volume bitrot <VOLNAME> {enable|disable|signing-time <SECONDS>|signer-threads <COUNT>|' +
    'scrub-throttle {lazy|normal|aggressive}|scrub-frequency {hourly|daily|weekly|biweekly|monthly}|' +
    'scrub {pause|resume|status|ondemand}}',
  help: 'sign files, and find and repair those that a disk has damaged',
  helpClass: 'bitrot',
  run: volumeBitrot,
}
