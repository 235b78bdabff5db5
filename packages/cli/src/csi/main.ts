/** `ashlar csi`: the entry point of the Kubernetes driver. */

import { createReadStream } from 'node:fs'
import { realpath } from 'node:fs/promises'
import { dirname, join, resolve } from 'node:path'
import { buffer } from 'node:stream/consumers'
import { parseArgs } from 'node:util'
import { decodeEditedText, type Env, openLog } from '@ashlar/core'
import { convertVolumes, runController, runHolder, runNode } from '@ashlar/csi'
import { keepProcessAlive, processEnv } from '@ashlar/host'
import { parseGlusterfsArguments, UsageError } from '../glusterfs/arguments.ts'
import { parseMountWords } from '../glusterfs/mount-options.ts'
import { CSI_USAGE, STATE_DIRECTORY } from './usage.ts'

const TEXT = { type: 'string' } as const
const STATE = { type: 'string', default: STATE_DIRECTORY } as const

const COMMANDS = new Map(Object.entries({ convert, controller, node, holder }))

/** Resolves with the exit status. The first word is `csi`. */
export async function main([, name = '', ...args]: readonly string[]): Promise<number> {
  using _alive = keepProcessAlive()
  try {
    const command = COMMANDS.get(name)
    if (name === 'help' || [name, ...args].some(word => word === '--help' || word === '-h'))
      await print(CSI_USAGE)
    else if (command === undefined)
      throw new UsageError(name === '' ? 'name a command' : `unknown command '${name}'`)
    else await command(args)
    return 0
  } catch (error) {
    const { message, code = '' } = error as NodeJS.ErrnoException
    const isUsage = error instanceof UsageError || code.startsWith('ERR_PARSE_ARGS')
    complain(isUsage ? `${message}\n\n${CSI_USAGE}` : message)
    return 1
  }
}

async function convert(args: string[]): Promise<void> {
  const [file = '-', ...rest] = parseArgs({ args, allowPositionals: true }).positionals
  if (rest.length > 0) throw new UsageError('name one file at most')
  const input = decodeEditedText(
    await buffer(file === '-' ? process.stdin : createReadStream(file)),
  )
  await print(JSON.stringify(convertVolumes(input, parseOptions, complain), null, 2))
}

function controller(args: string[]): Promise<void> {
  const { values } = parseArgs({ args, options: { socket: TEXT, config: TEXT } })
  return runController({
    ...daemon('controller'),
    socket: resolve(needed('socket', values.socket)),
    configuration: needed('config', values.config),
    parseOptions,
  })
}

async function node(args: string[]): Promise<void> {
  const { values } = parseArgs({
    args,
    options: {
      socket: TEXT,
      config: TEXT,
      state: STATE,
      'node-id': TEXT,
      'registration-socket': TEXT,
      'ready-file': TEXT,
    },
  })
  await runNode({
    ...daemon('node'),
    socket: resolve(needed('socket', values.socket)),
    nodeId: needed('node-id', values['node-id']),
    configuration: values.config,
    stateDirectory: values.state,
    registrationSocket: values['registration-socket'],
    readyFile: values['ready-file'],
    glusterfs: join(dirname(await realpath(process.argv[1] ?? '')), 'glusterfs'),
    parseOptions,
  })
}

function holder(args: string[]): Promise<void> {
  const { values } = parseArgs({ args, options: { state: STATE } })
  return runHolder({ ...daemon('holder'), stateDirectory: values.state })
}

function daemon(area: string): { env: Env; stopped: Promise<unknown> } {
  // A process that can write to a socket controls the driver, and some container runtimes start with umask 0.
  process.umask(0o022)
  return {
    env: processEnv(openLog({ area, level: 'info' })),
    stopped: new Promise(stop => process.on('SIGTERM', stop).on('SIGINT', stop)),
  }
}

export function parseOptions(options: readonly string[]): string[] {
  const { flags, servers } = parseMountWords([
    'server:/volume',
    '/',
    ...options.map(option => `--options=${option}`),
  ])
  parseGlusterfsArguments(flags)
  return [...flags, ...servers.slice(1).map(server => `--volfile-server=${server}`)]
}

function needed(flag: string, value: string | undefined): string {
  if (value === undefined || value === '') throw new UsageError(`--${flag} is missing`)
  return value
}

function print(output: string): Promise<void> {
  return new Promise((done, fail) =>
    process.stdout.on('error', fail).write(`${output}\n`, error => (error ? fail(error) : done())),
  )
}

function complain(message: string): void {
  process.stderr.write(`ashlar csi: ${message}\n`)
}
