/**
 * `volume create`, `start`, `stop`, `rename`, `delete`.
 */

import { admissionAdvice, type VolumeView } from '@ashlar/contract'
import { type Command, type CommandInput, sure, UsageError } from '../command.ts'
import { reporting, show, SUCCESS } from '../failure.ts'
import { cliOutput, element } from '../xml.ts'
import { checkName, parseCreateWords } from './create-words.ts'

interface LifeStep {
  readonly verb: 'create' | 'start' | 'stop' | 'rename' | 'delete'
  readonly name: string
  readonly call: () => Promise<VolumeView>
  /** Printed after `volume VERB: NAME: success`. */
  readonly tail?: string
  readonly errno?: number
}

/** Element of each verb in XML documents. */
const ELEMENTS = {
  create: 'volCreate',
  start: 'volStart',
  stop: 'volStop',
  rename: 'volRename',
  delete: 'volDelete',
} as const

function step(input: CommandInput, { verb, name, call, tail, errno }: LifeStep): Promise<number> {
  const failed = (message: string): string => `volume ${verb}: ${name}: failed: ${message}`
  return reporting(input, { text: failed, ...(errno === undefined ? {} : { errno }) }, async () => {
    const volume = await call()
    const identity = [element('name', volume.name), element('id', volume.id)]
    return show(input, {
      json: { volume },
      xml: () => cliOutput(SUCCESS, [element(ELEMENTS[verb], [element('volume', identity)])]),
      text: () => {
        input.terminal.out(`volume ${verb}: ${name}: success${tail ?? ''}`)
        // Standard output stays as GlusterFS has it, for scripts.
        const advice = verb === 'create' ? admissionAdvice(volume) : undefined
        if (advice !== undefined) input.terminal.err(advice)
      },
    })
  })
}

export const createVolume: Command = async input => {
  const { request, question } = parseCreateWords(input.words)
  if (question !== undefined && !sure(input, question)) throw new UsageError('')
  const body = { ...request, force: request.force === true || input.options.ignoreWarnings }
  return step(input, {
    verb: 'create',
    name: request.name,
    call: () => input.api.call('createVolume', { body }),
    tail: ': please start the volume to access data',
    errno: 0,
  })
}

/** VOL and perhaps `force`, nothing else. */
function nameAndForce(words: readonly string[]): { name: string; force: boolean } {
  const [name, word] = words
  if (name === undefined || words.length > 2) throw new UsageError('')
  if (word !== undefined && word !== 'force') throw new UsageError('')
  return { name, force: word === 'force' }
}

export const startVolume: Command = async input => {
  const { name, force } = nameAndForce(input.words)
  return step(input, {
    verb: 'start',
    name,
    call: () => input.api.call('startVolume', { name, body: { force } }),
  })
}

export const stopVolume: Command = async input => {
  const { name, force } = nameAndForce(input.words)
  const question = 'Stopping volume will make its data inaccessible. Do you want to continue?'
  if (!sure(input, question)) return 0
  return step(input, {
    verb: 'stop',
    name,
    call: () => input.api.call('stopVolume', { name, body: { force } }),
  })
}

export const renameVolume: Command = async input => {
  const [name, newName] = input.words
  if (name === undefined || newName === undefined || input.words.length > 2)
    throw new UsageError('')
  checkName(newName)
  return step(input, {
    verb: 'rename',
    name,
    call: () => input.api.call('renameVolume', { name, body: { name: newName } }),
  })
}

export const deleteVolume: Command = async input => {
  const { name, force } = nameAndForce(input.words)
  const question =
    'Deleting volume will erase all information about the volume. Do you want to continue?'
  if (!sure(input, question)) return 0
  return step(input, {
    verb: 'delete',
    name,
    call: () => input.api.call('deleteVolume', force ? { name, query: { force } } : { name }),
  })
}
