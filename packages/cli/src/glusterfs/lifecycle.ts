/** What mounts and daemons share: leaving the foreground, failing to start, and signals. */

import { constants } from 'node:os'
import { resolve } from 'node:path'
import type { Env, Log } from '@ashlar/core'
import { isBackgroundChild, signalReady } from '@ashlar/host'
import { type GlusterfsArguments, logFileOf } from './arguments.ts'

export const SHUTDOWN_MS_MAX = 15_000
export const STATEDUMP_DIRECTORY = resolve(process.env['ASHLAR_RUNDIR'] ?? '/var/run/gluster')

/** Lets the parent exit. The working directory is released so that it can be unmounted. */
export function detach(args: GlusterfsArguments): void {
  const logFile = args.noDaemon && args.mountpoint !== undefined ? undefined : logFileOf(args)
  if (isBackgroundChild()) process.chdir('/')
  signalReady(logFile)
}

export function failed(log: Log, what: string, error: unknown): number {
  log.critical(what, { reason: (error as Error).message })
  process.stderr.write(`glusterfs: ${what}: ${(error as Error).message}\n`)
  return 1
}

/** SIGTERM and SIGINT stop the process within a time limit; SIGUSR1 writes a statedump. */
export function onSignals(env: Env, stop: () => Promise<void>, dump: () => string): void {
  let stopping = false
  const end = (signal: NodeJS.Signals): void => {
    if (stopping) return
    stopping = true
    env.log.info('stopping', { signal })
    env.clock.after(SHUTDOWN_MS_MAX, () => process.exit(128 + constants.signals[signal]))
    stop().catch((error: unknown) => env.log.error('stopping failed', { error: String(error) }))
  }
  process.on('SIGTERM', end)
  process.on('SIGINT', end)
  process.on('SIGUSR1', () => {
    try {
      env.log.info('statedump written', { path: dump() })
    } catch (error) {
      env.log.error('no statedump could be written', { reason: (error as Error).message })
    }
  })
}

export function warn(log: Log, message: string): void {
  log.warning(message)
  process.stderr.write(`glusterfs: ${message}\n`)
}
