/** `volume protection` and `volume protect`. */

import { printable, type ProtectPlan, type VolumeProtection } from '@ashlar/contract'
import { RefusedError } from '../api-client.ts'
import { type Command, sure, UsageError } from '../command.ts'
import type { GrammarRow } from '../grammar.ts'
import { report, table } from './output.ts'
import { keywords } from './words.ts'

const LEVELS = {
  protected: 'protected',
  partial: 'partly protected',
  unprotected: 'not protected',
  unknown: 'not started',
}
const ACTIONS = { change: 'Change:', keep: 'Keep:', omit: 'Leave out:' }

const protection: Command = input => {
  const [name, ...rest] = input.words
  keywords(rest, {})
  const query = { volume: name === 'all' ? undefined : name }
  const request = input.api.call('listProtection', { query })
  return report(input, { title: 'volume protection', key: 'protection' }, request, volumes =>
    volumes.length === 0 ? ['No volumes present'] : volumes.flatMap(protectionLines).slice(1),
  )
}

function protectionLines({ volume, level, items }: VolumeProtection): string[] {
  const gaps = items.filter(({ state }) => state === 'gap').length
  const rows = items.flatMap(({ title, state, summary, remedy }) => [
    [title, state, summary],
    ...(remedy === undefined ? [] : [['', '', `Run: ${remedy}`]]),
  ])
  const heading = `Volume ${volume}: ${LEVELS[level]}, ${gaps} ${gaps === 1 ? 'gap' : 'gaps'}`
  return ['', heading, ...table(rows).map(printable)]
}

const protect: Command = input => {
  const { api, options, terminal } = input
  const [name, ...rest] = input.words
  if (name === undefined) throw new UsageError('')
  const given = keywords(rest, { flags: ['secure', 'force', 'dry-run'] })
  const body = { secure: given.has('secure'), force: given.has('force') }
  if (body.force && !body.secure) throw new UsageError('force applies only to secure')
  const names = { title: `volume protect: ${name}`, key: 'protect' }
  if (given.has('dry-run'))
    return report(input, names, api.call('planProtection', { name, body }), planLines)
  const run = async (): Promise<ProtectPlan> => {
    if (options.format === 'text') {
      const plan = await api.call('planProtection', { name, body })
      terminal.out(planLines(plan).join('\n'))
      if (!hasChanges(plan)) return plan
      if (!sure(input, 'Do you want to continue?'))
        throw new RefusedError({
          code: 'REQUEST_INVALID',
          message: 'Aborted by user.',
          exitStatus: 1,
        })
    }
    return api.call('protectVolume', { name, body })
  }
  return report(input, names, run(), plan => [
    `${names.title}: success${hasChanges(plan) ? '' : ': nothing to change'}`,
    `'gluster volume protection ${name}' shows the remaining gaps.`,
  ])
}

function hasChanges({ steps }: ProtectPlan): boolean {
  return steps.some(({ action }) => action === 'change')
}

function planLines({ steps }: ProtectPlan): string[] {
  return table(
    steps.flatMap(({ action, summary, cost }) => [
      [ACTIONS[action], summary],
      ...(cost === undefined ? [] : [['', `Cost: ${cost}`]]),
    ]),
  )
}

export const PROTECTION_ROWS: readonly GrammarRow[] = [
  {
    words: 'volume protection',
    pattern: 'volume protection [<VOLNAME>]',
    help: 'show what a volume is protected against, and the command that closes each gap',
    helpClass: 'volume',
    spelledOut: true,
    run: protection,
  },
  {
    words: 'volume protect',
    pattern: 'volume protect <VOLNAME> [secure [force]] [dry-run]',
    help: 'switch on scrubs and scheduled snapshots; secure adds encryption',
    helpClass: 'volume',
    spelledOut: true,
    run: protect,
  },
]
