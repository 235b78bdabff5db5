/**
 * `volume heal`: crawls, heal info, split-brain resolution and settings (cli-rpc-ops.c,
 * heal/src/glfs-heal.c).
 */

import type { SplitBrainRequest, VolumeView } from '@ashlar/contract'
import { RefusedError } from '../api-client.ts'
import { type Command, type CommandInput, UsageError } from '../command.ts'
import { healInfoJson } from './heal-json.ts'
import {
  countLines,
  crawlLines,
  ENOTCONN,
  type HealInfoForm,
  healInfoText,
  isBrickDown,
  resolvedText,
  sameFormStatus,
  type UngatheredCount,
  unhealedStatus,
  unresolvedText,
} from './heal-text.ts'
import { parseHealWords } from './heal-words.ts'
import { healFailureXml, healInfoXml } from './heal-xml.ts'

const FAILED = 'Volume heal failed.'
const HINT = 'Use heal info commands to check status.'

/** Exit statuses of GlusterFS's heal program: negative errno values, modulo 256. */
const INFO_STATUS: Readonly<Record<string, number>> = {
  VOLUME_NOT_FOUND: 254,
  VOLUME_NOT_STARTED: 251,
  HEAL_UNAVAILABLE: 234,
}

/** The opErrno values of its XML: ENOENT, EIO, EINVAL. */
const INFO_ERRNO: Readonly<Record<string, number>> = {
  VOLUME_NOT_FOUND: 2,
  VOLUME_NOT_STARTED: 5,
  HEAL_UNAVAILABLE: 22,
}

export const volumeHeal: Command = async input => {
  const [volume, ...rest] = input.words
  if (volume === undefined) throw new UsageError('')
  const words = parseHealWords(rest)
  switch (words.kind) {
    case 'info':
      return info(input, volume, words.form)
    case 'resolve':
      return resolve(input, volume, words.request)
    case 'launch': {
      const phrase = `Launching heal operation to perform ${words.scope} self heal`
      return operation(
        input,
        volume,
        phrase,
        () => input.api.call('startHeal', { name: volume, body: { scope: words.scope } }),
        {
          lines: () => [HINT],
        },
      )
    }
    case 'enable':
      return operation(input, volume, `${words.on ? 'Enable' : 'Disable'} heal`, () =>
        input.api.call('setHealSettings', { name: volume, body: { enabled: words.on } }),
      )
    case 'granular':
      return granular(input, volume, words.on)
    case 'statistics':
      return operation(
        input,
        volume,
        'Gathering crawl statistics',
        () => input.api.call('getHealStatistics', { name: volume }),
        { lines: crawlLines },
      )
    case 'counts': {
      const { brick } = words
      if (brick !== undefined) return countsOfSet(input, volume, brick)
      return operation(
        input,
        volume,
        'Gathering count of entries to be healed',
        () => input.api.call('getHealCounts', { name: volume }),
        { lines: countLines },
      )
    }
  }
}

/** Counts of the set with `brick` only; all bricks are listed, even when there is no such set. */
function countsOfSet(input: CommandInput, name: string, brick: string): Promise<number> {
  const { api } = input
  const ask = async (): Promise<UngatheredCount[]> => {
    const counts = await api
      .call('getHealCounts', { name, query: { brick } })
      .catch((error: unknown) => {
        if (error instanceof RefusedError && error.body.code === 'BRICK_NOT_FOUND') return []
        throw error
      })
    const { bricks } = await api.call('getVolume', { name })
    return bricks.map(({ host, path }) => {
      const found = counts.find(count => count.host === host && count.path === path)
      return found ?? { host, path, count: undefined }
    })
  }
  return operation(input, name, 'Gathering count of entries to be healed per replica', ask, {
    lines: countLines,
  })
}

/** GlusterFS enables this through glfsheal, whose errors have their own format. */
async function granular(input: CommandInput, volume: string, on: boolean): Promise<number> {
  const phrase = `${on ? 'Enable' : 'Disable'} granular entry heal`
  const call = (): Promise<VolumeView> =>
    input.api.call('setHealSettings', { name: volume, body: { granular: on } })
  if (!on) return operation(input, volume, phrase, call)
  try {
    const answer = await call()
    return await operation(input, volume, phrase, () => Promise.resolve(answer))
  } catch (error) {
    return refused(input, error, false)
  }
}

/** Runs a subcommand that has no XML output in GlusterFS, and prints text instead. */
async function operation<T>(
  input: CommandInput,
  volume: string,
  phrase: string,
  call: () => Promise<T>,
  form: { readonly lines: (answer: T) => readonly string[] } = { lines: () => [] },
): Promise<number> {
  const { terminal, options } = input
  try {
    const answer = await call()
    if (options.format === 'json') terminal.out(JSON.stringify({ volume, answer }))
    else {
      terminal.out(`${phrase} on volume ${volume} has been successful `)
      for (const line of form.lines(answer)) terminal.out(line)
    }
    return 0
  } catch (error) {
    if (!(error instanceof RefusedError)) throw error
    if (options.format === 'json') terminal.out(JSON.stringify({ error: error.body }))
    else {
      terminal.err(`${phrase} on volume ${volume} has been unsuccessful:`)
      terminal.err(error.body.message)
    }
    return error.body.exitStatus
  }
}

async function info(input: CommandInput, name: string, form: HealInfoForm): Promise<number> {
  const { terminal, options } = input
  try {
    const query = (
      { all: {}, summary: { paths: 'no' }, 'split-brain': { only: 'split-brain' } } as const
    )[form]
    const answer = await input.api.call('getHealInfo', { name, query })
    if (options.format === 'json') terminal.out(JSON.stringify(healInfoJson(answer, form)))
    else if (options.format === 'xml') terminal.out(healInfoXml(answer.bricks, form))
    else terminal.print(healInfoText(answer.bricks, form))
    return 0
  } catch (error) {
    return refused(input, error)
  }
}

async function resolve(
  input: CommandInput,
  name: string,
  request: SplitBrainRequest,
): Promise<number> {
  const { terminal, options } = input
  try {
    const answer = await input.api.call('resolveSplitBrain', { name, body: request })
    const all = request.policy === 'source-brick' && request.file === undefined
    const unhealed = all ? undefined : answer.files.find(file => !file.healed)
    if (options.format === 'json') terminal.out(JSON.stringify(answer))
    else {
      terminal.print(resolvedText(answer.files, all))
      if (unhealed !== undefined && options.format !== 'xml') terminal.out(FAILED)
    }
    return unhealed === undefined ? 0 : unhealedStatus(unhealed)
  } catch (error) {
    return unresolved(input, request, error)
  }
}

/** Like `refused`, but without XML, and naming the brick. */
function unresolved(input: CommandInput, request: SplitBrainRequest, error: unknown): number {
  if (!(error instanceof RefusedError)) throw error
  const { terminal, options } = input
  const { code, message, exitStatus } = error.body
  if (options.format === 'json') terminal.out(JSON.stringify({ error: error.body }))
  else {
    terminal.print(unresolvedText(request, message))
    if (options.format !== 'xml') terminal.out(FAILED)
  }
  return isBrickDown(message) ? ENOTCONN : (INFO_STATUS[code] ?? exitStatus)
}

/** Prints a failure as glfsheal does, on standard output. */
function refused(input: CommandInput, error: unknown, xml = true): number {
  if (!(error instanceof RefusedError)) throw error
  const { terminal, options } = input
  const { code, message } = error.body
  const exitStatus = sameFormStatus(message) ?? INFO_STATUS[code] ?? error.body.exitStatus
  if (options.format === 'json')
    terminal.out(JSON.stringify({ error: { ...error.body, exitStatus } }))
  else if (options.format === 'xml' && xml) {
    terminal.out(healFailureXml(message, INFO_ERRNO[code] ?? 0))
  } else {
    terminal.out(message)
    terminal.out(FAILED)
  }
  return exitStatus
}
