/**
 * The entry point behind bin/glfsheal: lists a volume's pending heals, resolves split-brains and
 * prepares new bricks. It prints text, or JSON for glusterd.
 */

import { parseArgs } from 'node:util'
import type { BrickHealView, ResolvedFileView } from '@ashlar/contract'
import { type Env, Errno, errnoText, parseLogLevel } from '@ashlar/core'
import {
  healIndexView,
  HealSession,
  keepProcessAlive,
  processEnv,
  type SessionInfo,
} from '@ashlar/host'
import type { Resolved } from '@ashlar/xlators'
import { healInfoText, resolvedText } from './commands/heal-text.ts'
import { localServer } from './local-server.ts'
import { openProgramLog } from './program-log.ts'

const USAGE = `Usage: glfsheal VOLUME [info | info-summary | split-brain-info]
       glfsheal VOLUME {bigger-file | latest-mtime} FILE
       glfsheal VOLUME source-brick HOST:BRICK [FILE]
       glfsheal VOLUME {mark-empty | sole-sources} BRICK-ID ...
       glfsheal VOLUME {heal-pending | create-open-files}
       glfsheal VOLUME create-directories OLD-SUBVOLUME-COUNT [PATH ...]

      --json                     print JSON
      --no-paths                 name files by their gfids, which is quicker
  -s, --volfile-server=SERVER    server to fetch the volume file from [localhost]
      --volfile-server-port=PORT its port [that of glusterd.vol, or 24007]
  -l, --log-file=FILE            log file [/var/log/glusterfs/glfsheal-VOLUME.log]
  -L, --log-level=LEVEL          [INFO]
`

const FLAGS = {
  json: { type: 'boolean' },
  'no-paths': { type: 'boolean' },
  'volfile-server': { type: 'string', short: 's' },
  'volfile-server-port': { type: 'string' },
  'log-file': { type: 'string', short: 'l' },
  'log-level': { type: 'string', short: 'L' },
  help: { type: 'boolean' },
} as const

class UsageError extends Error {}

/** Resolves with the exit status. */
export async function runGlfsheal(argv: readonly string[]): Promise<number> {
  let question: Question
  let session: HealSession
  try {
    const { values, positionals } = parseArgs({
      args: [...argv],
      options: FLAGS,
      allowPositionals: true,
    })
    if (values.help === true) return say(USAGE)
    question = {
      ...questionOf(positionals),
      json: values.json === true,
      paths: values['no-paths'] !== true,
    }
    const level = parseLogLevel(values['log-level'] ?? 'INFO') ?? 'info'
    const server = localServer()
    const file = values['log-file'] ?? `${server.logDirectory}/glfsheal-${question.volume}.log`
    const env: Env = processEnv(openProgramLog({ area: 'glfsheal', level, file }))
    session = new HealSession({
      env,
      volume: question.volume,
      volfileServers: [
        {
          host: values['volfile-server'] ?? server.host,
          port: Number(values['volfile-server-port'] ?? server.port),
        },
      ],
    })
  } catch (error) {
    process.stderr.write(`glfsheal: ${(error as Error).message}\n\n${USAGE}`)
    return 1
  }
  using _alive = keepProcessAlive()
  try {
    await session.start()
    return await answer(session, question)
  } catch (error) {
    process.stderr.write(`${(error as Error).message}\n`)
    return 1
  } finally {
    await session.stop()
  }
}

interface Question {
  readonly volume: string
  readonly verb: string
  readonly words: readonly string[]
  readonly json: boolean
  readonly paths: boolean
}

const NO_SOURCE =
  'No other brick of the set admits clients, so the new brick would have no source. Start such a brick. ' +
  "If a brick of replica 2 waits for the lost one, run 'gluster volume serve-alone' for it first."

/** The minimum and maximum number of arguments of each subcommand. */
const VERBS: Readonly<Record<string, readonly [number, number]>> = {
  info: [0, 0],
  'info-summary': [0, 0],
  'split-brain-info': [0, 0],
  'bigger-file': [1, 1],
  'latest-mtime': [1, 1],
  'source-brick': [1, 2],
  'mark-empty': [1, Infinity],
  'sole-sources': [1, Infinity],
  'heal-pending': [0, 0],
  'create-open-files': [0, 0],
  'create-directories': [1, Infinity],
}

function questionOf(positionals: readonly string[]): Omit<Question, 'json' | 'paths'> {
  const [volume, verb = 'info', ...words] = positionals
  const range = VERBS[verb]
  if (volume === undefined) throw new UsageError('name a volume')
  if (range === undefined) throw new UsageError(`'${verb}' is not known`)
  if (words.length < range[0] || words.length > range[1]) {
    throw new UsageError(`wrong number of words behind '${verb}'`)
  }
  return { volume, verb, words }
}

async function answer(session: HealSession, question: Question): Promise<number> {
  const { verb, words, json, paths } = question
  const [first = '', second] = words
  switch (verb) {
    case 'create-open-files':
    case 'mark-empty': {
      const failed = await (verb === 'mark-empty'
        ? session.markEmpty(words)
        : session.createOpenFiles())
      if (verb === 'mark-empty' && failed?.errno === Errno.ENOTCONN) throw new Error(NO_SOURCE)
      if (failed !== undefined) throw new Error(errnoText(failed.errno))
      return say(json ? '{}\n' : '')
    }
    case 'create-directories': {
      const problem = await session.createDirectories(Number(first), words.slice(1))
      if (problem !== undefined) throw new Error(problem)
      return say(json ? '{}\n' : '')
    }
    case 'sole-sources': {
      const found = await session.soleSources(words)
      const bound = found.isComplete ? '' : 'at least '
      return say(
        json ? jsonText(found) : `Entries that need these bricks: ${bound}${found.count}\n`,
      )
    }
    case 'heal-pending': {
      const result = await session.healPending()
      return say(json ? jsonText(result) : `Entries that could not be healed: ${result.unhealed}\n`)
    }
    case 'bigger-file':
    case 'latest-mtime': {
      const files = (await session.resolve({ policy: verb }, first)).map(resolvedView)
      return say(json ? jsonText({ files }) : resolvedText(files))
    }
    case 'source-brick': {
      const files = (await session.resolve({ policy: verb, brick: first }, second)).map(
        resolvedView,
      )
      return say(json ? jsonText({ files }) : resolvedText(files))
    }
    default: {
      const bricks = (await session.info({ paths })).map(brickView)
      return say(json ? jsonText({ bricks }) : healInfoText(bricks, INFO_FORMS[verb] ?? 'all'))
    }
  }
}

const INFO_FORMS: Readonly<Record<string, 'all' | 'summary' | 'split-brain'>> = {
  'info-summary': 'summary',
  'split-brain-info': 'split-brain',
}

function resolvedView({ outcome, ...rest }: Resolved): ResolvedFileView {
  return { healed: outcome === 'healed', ...rest }
}

function brickView({ host, path, entries }: SessionInfo): Omit<BrickHealView, 'peer'> {
  const { entries: views, ...view } = healIndexView({ entries })
  return { host, path, ...view, entries: [...views] }
}

function jsonText(value: unknown): string {
  return `${JSON.stringify(value)}\n`
}

function say(text: string): Promise<number> {
  return new Promise(resolve => {
    process.stdout.write(text, () => resolve(0))
  })
}
