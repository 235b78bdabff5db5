/**
 * The `glusterd` command: entry point behind bin/glusterd. Flags are GlusterFS's, with paths and
 * ports that can be moved.
 */

import { spawn } from 'node:child_process'
import { fstatSync, mkdirSync, rmSync, write, writeFileSync } from 'node:fs'
import { dirname, join, resolve as resolvePath } from 'node:path'
import { parseArgs } from 'node:util'
import type { PoolEvent } from '@ashlar/contract'
import {
  delay,
  type Env,
  type Log,
  parseLogLevel,
  silentLog,
  systemClock,
  systemRandom,
  VERSION,
} from '@ashlar/core'
import { Glusterd, type Settings, stopProcesses } from '@ashlar/glusterd'
import { keepProcessAlive, redirectErrors, releaseMemoryWhenIdle } from '@ashlar/host'
import { socketCalls } from '@ashlar/sys'
import { tcpNetwork } from '@ashlar/transport'
import { configure, type Flags, FLAGS, healWaitMs, HELP } from './glusterd-flags.ts'
import { LogFileError, openProgramLog } from './program-log.ts'
import { processTerminal, type Terminal } from './terminal.ts'

/** Set in the process that has been put into the background. */
const DETACHED = 'ASHLAR_GLUSTERD_DETACHED'

/** A stop can wait for peers or an etcd that are gone, as on the last server of a pool. */
const STOP_MS_MAX = 5_000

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
    terminal.out(`glusterfs 10.3\nAshlar ${VERSION}, compatible with GlusterFS 10.3.`)
    return 0
  }
  if (flags['stop-processes'] === true) return stopAll(flags, terminal)
  const detached = process.env[DETACHED] === '1'
  // At a shutdown, the refusal would go unnoticed.
  if (!detached) healWaitMs(flags, process.env, line => terminal.err(`glusterd: ${line}`))
  const foreground = flags['no-daemon'] === true || flags.debug === true
  if (!foreground && !detached) return detach(argv, terminal)
  using _memory = releaseMemoryWhenIdle(systemClock)
  return await serve(flags, terminal)
}

async function stopAll(flags: Flags, terminal: Terminal): Promise<number> {
  using _alive = keepProcessAlive()
  try {
    const network = tcpNetwork(socketCalls)
    const survivors = await stopProcesses(configure(flags, process.env).settings, {
      env: { clock: systemClock, random: systemRandom(), log: silentLog, network },
      limitMs: healWaitMs(flags, process.env, line => terminal.err(`glusterd: ${line}`)),
      say: line => terminal.out(line),
    })
    if (survivors.length > 0) throw new Error(`these processes do not exit: ${survivors.join(' ')}`)
    return 0
  } catch (error) {
    terminal.err(`glusterd: ${(error as Error).message}`)
    return 1
  }
}

/** True if standard error is systemd's journal, as systemd.exec(5) defines the test. */
function logsToJournal(): boolean {
  const { dev, ino } = fstatSync(2)
  return process.env['JOURNAL_STREAM'] === `${dev}:${ino}`
}

/** Writes one line with the priority prefix of sd-daemon(3). */
function writeToJournal({ severity, summary }: PoolEvent): void {
  const line = `<${severity === 'critical' ? 3 : 4}>${summary.replace(/\p{Cc}/gu, ' ')}\n`
  // A journal that is restarting must not end glusterd.
  write(2, line, () => undefined)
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
  const journal = logsToJournal()
  let daemon: Glusterd
  try {
    daemon = await Glusterd.start({ settings, env, ...(journal && { onAlarm: writeToJournal }) })
    mkdirSync(dirname(pidFile), { recursive: true })
    writeFileSync(pidFile, `${process.pid}\n`)
  } catch (error) {
    const { message } = error as Error
    env.log.critical('cannot start', { reason: message })
    terminal.err(`glusterd: ${message}`)
    return 1
  }
  if (process.env[DETACHED] === '1' && !journal)
    redirectErrors(logFile === '-' ? '/dev/null' : logFile)
  process.send?.('ready')
  await new Promise<void>(resolve => {
    process.once('SIGTERM', () => resolve())
    process.once('SIGINT', () => resolve())
  })
  await daemon.settle()
  const late = delay(systemClock, STOP_MS_MAX).then(() => 'late')
  if ((await Promise.race([daemon.stop(), late])) === 'late') {
    log.warning('exiting although work is still under way; the next start finishes or undoes it')
  }
  rmSync(pidFile, { force: true })
  return 0
}

function defaultLog(settings: Settings): string {
  return join(settings.logDirectory, 'glusterd.log')
}
