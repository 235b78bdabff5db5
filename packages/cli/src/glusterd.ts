/**
 * The `glusterd` command: entry point behind bin/glusterd. Flags are GlusterFS's, with paths and
 * ports that can be moved.
 */

import { spawn } from 'node:child_process'
import { mkdirSync, rmSync, writeFileSync } from 'node:fs'
import { dirname, join, resolve as resolvePath } from 'node:path'
import { parseArgs } from 'node:util'
import { type Env, type Log, parseLogLevel, systemClock, systemRandom } from '@ashlar/core'
import { Glusterd, type Settings } from '@ashlar/glusterd'
import { keepProcessAlive, redirectErrors } from '@ashlar/host'
import { socketCalls } from '@ashlar/sys'
import { tcpNetwork } from '@ashlar/transport'
import { configure, FLAGS, type Flags, HELP } from './glusterd-flags.ts'
import { LogFileError, openProgramLog } from './program-log.ts'
import type { Terminal } from './terminal.ts'
import { processTerminal } from './terminal.ts'

/** Set in the process that has been put into the background. */
const DETACHED = 'ASHLAR_GLUSTERD_DETACHED'

/** Resolves with the exit status; in the foreground, when the daemon is stopped. */
export async function main(argv: readonly string[]): Promise<number> {
  const terminal = processTerminal()
  let flags: Flags
  try {
    flags = parseArgs({ args: [...argv], options: FLAGS, strict: true }).values
  } catch (error) {
    terminal.err(`glusterd: ${(error as Error).message}`)
    terminal.err("Try 'glusterd --help'.")
    return 1
  }
  if (flags.help === true) {
    terminal.out(HELP)
    return 0
  }
  if (flags.version === true) {
    terminal.out('glusterfs 10.3\nAshlar 0.1.0, compatible with GlusterFS 10.3.')
    return 0
  }
  const detached = process.env[DETACHED] === '1'
  const foreground = flags['no-daemon'] === true || flags.debug === true
  if (!foreground && !detached) return detach(argv, terminal)
  return serve(flags, terminal)
}

/** Starts this program again in the background and waits until it serves. */
function detach(argv: readonly string[], terminal: Terminal): Promise<number> {
  return new Promise(resolve => {
    const child = spawn(process.execPath, [process.argv[1] as string, ...argv], {
      detached: true,
      env: { ...process.env, [DETACHED]: '1' },
      stdio: ['ignore', 'ignore', 'inherit', 'ipc'],
    })
    child.once('message', () => {
      child.disconnect()
      child.unref()
      resolve(0)
    })
    child.once('error', error => {
      terminal.err(`glusterd: ${error.message}`)
      resolve(1)
    })
    child.once('exit', code => resolve(code ?? 1))
  })
}

async function serve(flags: Flags, terminal: Terminal): Promise<number> {
  let configured: ReturnType<typeof configure>
  try {
    configured = configure(flags, process.env)
  } catch (error) {
    terminal.err(`glusterd: ${(error as Error).message}`)
    return 1
  }
  const { settings, unknown } = configured
  const named = flags.debug === true ? '-' : (flags['log-file'] ?? defaultLog(settings))
  const logFile = named === '-' ? named : resolvePath(named)
  const level = flags.debug === true ? 'debug' : parseLogLevel(flags['log-level'] ?? 'INFO')
  if (level === undefined) {
    terminal.err(`glusterd: '${flags['log-level']}' is not a log level`)
    return 1
  }
  let log: Log
  try {
    log = openProgramLog({ area: 'glusterd', level, file: logFile })
  } catch (error) {
    if (!(error instanceof LogFileError)) throw error
    terminal.err(`glusterd: ${error.message}`)
    return 1
  }
  for (const option of unknown) log.warning('ignoring an unknown option', { option })
  const env: Env = {
    clock: systemClock,
    random: systemRandom(),
    network: tcpNetwork(socketCalls),
    log,
  }
  const pidFile = resolvePath(flags['pid-file'] ?? join(settings.runDirectory, '../glusterd.pid'))
  // All paths are absolute by now. The caller's directory must remain free to be unmounted.
  process.chdir('/')
  using _alive = keepProcessAlive()
  let daemon: Glusterd
  try {
    daemon = await Glusterd.start({ settings, env })
    mkdirSync(dirname(pidFile), { recursive: true })
    writeFileSync(pidFile, `${process.pid}\n`)
  } catch (error) {
    const { message } = error as Error
    env.log.critical('cannot start', { reason: message })
    terminal.err(`glusterd: ${message}`)
    return 1
  }
  if (process.env[DETACHED] === '1') redirectErrors(logFile === '-' ? '/dev/null' : logFile)
  process.send?.('ready')
  await new Promise<void>(resolve => {
    process.once('SIGTERM', () => resolve())
    process.once('SIGINT', () => resolve())
  })
  await daemon.stop()
  rmSync(pidFile, { force: true })
  return 0
}

function defaultLog(settings: Settings): string {
  return join(settings.logDirectory, 'glusterd.log')
}
