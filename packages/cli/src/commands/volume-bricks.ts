/**
 * `volume add-brick`, `replace-brick`, `rebalance-brick`, `reset-brick`.
 */

import type {
  AddBricksRequest,
  ReplaceBrickRequest,
  ResetBrickRequest,
  VolumeView,
} from '@ashlar/contract'
import { type BrickWord, parseBricks } from '../brick-words.ts'
import { type Command, type CommandInput, sure, UsageError } from '../command.ts'
import { type FailureForm, reporting, show, SUCCESS } from '../failure.ts'
import { chooseWord } from '../grammar.ts'
import { cliOutput, element } from '../xml.ts'
import { REPLICA_2 } from './create-words.ts'
import { MOVE_STEPS, moveBrick } from './volume-move.ts'

interface Change {
  readonly form: FailureForm
  readonly call: () => Promise<VolumeView>
  readonly text: string
  readonly xml: () => string
}

function change(input: CommandInput, { form, call, text, xml }: Change): Promise<number> {
  return reporting(input, form, async () => {
    const volume = await call()
    return show(input, { json: { volume }, xml, text: () => input.terminal.out(text) })
  })
}

export const addBrick: Command = async input => {
  const [name, ...words] = input.words
  if (name === undefined || words.length === 0) throw new UsageError('')
  const request = parseAddWords(words)
  const splitBrain = request.replica === 2 && request.arbiter === undefined
  if (splitBrain && request.force !== true && !sure(input, REPLICA_2)) throw new UsageError('')
  const operation = { name: 'volAddBrick', output: (message: string) => message }
  return change(input, {
    form: { text: message => `volume add-brick: failed: ${message}`, operation },
    call: () =>
      input.api.call('addBricks', {
        name,
        body: {
          ...request,
          force: request.force === true || input.options.ignoreWarnings,
        },
      }),
    text: 'volume add-brick: success',
    xml: () =>
      cliOutput(SUCCESS, [
        element('cliOp', operation.name),
        element('output', 'Add Brick successful'),
      ]),
  })
}

function parseAddWords(words: readonly string[]): AddBricksRequest {
  let at = 0
  const counts: { stripe?: number; replica?: number; arbiter?: number } = {}
  if (words[0] === 'stripe') {
    counts.stripe = countOf(words[1])
    if (counts.stripe < 2) throw new UsageError('stripe count should be greater than 1')
    at = 2
  }
  const first = words[at] ?? ''
  if (!first.includes(':') && chooseWord(['replica'], first) !== undefined) {
    counts.replica = countOf(words[at + 1])
    if (counts.replica < 2) throw new UsageError('replica count should be greater than 1')
    at += 2
    if (words[at] === 'arbiter') {
      counts.arbiter = countOf(words[at + 1])
      at += 2
      if (counts.arbiter !== 1 || counts.replica !== 3) {
        throw new UsageError(
          'For arbiter configuration, replica count must be 3 and arbiter count must be 1. ' +
            'The 3rd brick of the replica will be the arbiter',
        )
      }
    }
  }
  const force = words.at(-1) === 'force'
  return { ...counts, bricks: parseBricks(words.slice(at, force ? -1 : undefined)), force }
}

/** A non-numeric argument counts as 0. */
export function countOf(word: string | undefined): number {
  const count = Number(word)
  if (word === undefined) throw new UsageError('')
  return Number.isInteger(count) ? count : 0
}

export function brickOf(word: string): BrickWord {
  const [brick] = parseBricks([word])
  return brick as BrickWord
}

function replacementOf(word: string): BrickWord {
  if (!/^.+:\//.test(word))
    throw new UsageError(`wrong brick type: ${word}, use <HOSTNAME>:<export-dir-abs-path>`)
  return brickOf(word)
}

/** Adds `--accept-data-loss` to a request that gives up a brick. */
export function withConsent<R>({ options }: CommandInput, request: R): R {
  return options.acceptDataLoss === true ? { ...request, acceptDataLoss: true } : request
}

export const replaceBrick: Command = async input => {
  const [name, source, target, first, second, ...more] = input.words
  if (name === undefined || source === undefined || target === undefined) throw new UsageError('')
  if (first === undefined || more.length > 0) throw new UsageError('')
  const request: ReplaceBrickRequest = {
    brick: brickOf(source),
    replacement: replacementOf(target),
  }
  const stage = MOVE_STEPS.get(input.words.slice(3).join(' '))
  if (stage !== undefined) return moveBrick(input, 'replace-brick', name, { ...request, ...stage })
  if (second === undefined) throw new UsageError('')
  if (first !== 'commit' || second !== 'force') {
    throw new UsageError(
      `Invalid option '${first}' '${second}' for replace-brick. ` +
        'Please enter valid replace-brick command',
    )
  }
  const message = 'replace-brick commit force operation successful'
  return change(input, {
    form: { text: problem => `volume replace-brick: failed: ${problem}`, errno: 0 },
    call: () => input.api.call('replaceBrick', { name, body: withConsent(input, request) }),
    text: `volume replace-brick: success: ${message}`,
    xml: () => cliOutput({ ...SUCCESS, message }),
  })
}

export const rebalanceBrick: Command = async input => {
  const [name, source, target, ...words] = input.words
  const stage = MOVE_STEPS.get(words.join(' '))
  if (name === undefined || source === undefined || target === undefined) throw new UsageError('')
  if (stage?.step !== 'start') throw new UsageError('')
  const request = { brick: brickOf(source), replacement: replacementOf(target), ...stage }
  return moveBrick(input, 'rebalance-brick', name, request)
}

export const resetBrick: Command = async input => {
  const [name, source, ...words] = input.words
  if (name === undefined || source === undefined || words.length === 0) throw new UsageError('')
  const { request, verb } = parseResetWords(source, words)
  const message = `reset-brick ${verb} operation successful`
  return change(input, {
    form: { text: problem => `volume reset-brick: failed: ${problem}`, errno: 0 },
    call: () => input.api.call('resetBrick', { name, body: withConsent(input, request) }),
    text: `volume reset-brick: success: ${message}`,
    xml: () => cliOutput({ ...SUCCESS, message }),
  })
}

function parseResetWords(
  source: string,
  words: readonly string[],
): { request: ResetBrickRequest; verb: string } {
  const brick = brickOf(source)
  if (words.length === 1) {
    if (words[0] === 'start') return { request: { brick, step: 'start' }, verb: 'start' }
    throw new UsageError(
      `Invalid option '${words[0]}' for reset-brick. Please enter valid reset-brick command`,
    )
  }
  const [target, ...verbs] = words as [string, ...string[]]
  const verb = verbs.join(' ')
  if (verb !== 'commit' && verb !== 'commit force') {
    throw new UsageError(
      `Invalid option '${verb}' for reset-brick. Please enter valid reset-brick command`,
    )
  }
  const replacement = brickOf(target)
  const force = verb === 'commit force'
  return { request: { brick, replacement, step: 'commit', force }, verb }
}
