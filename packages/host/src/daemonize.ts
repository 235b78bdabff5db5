/**
 * Daemonization. The parent starts the same program again, detached, waits until the child signals
 * readiness or exits, and exits with the corresponding status. A daemon that starts other daemons
 * acts as this parent itself, which saves a process.
 */

import { type ChildProcess, spawn } from 'node:child_process'
import { closeSync, openSync, writeSync } from 'node:fs'
import type { Readable } from 'node:stream'
import * as sys from '@ashlar/sys'

/** Set in the child: the descriptor on which it signals readiness. */
const READY_FD_VARIABLE = 'ASHLAR_READY_FD'
const READY_FD = 3

/** True in the process that a parent waits for. */
export function isBackgroundChild(): boolean {
  return process.env[READY_FD_VARIABLE] !== undefined
}

/** When the child leaves its parent's session and process group: at start, or in `signalReady`. */
export type Detach = 'at-start' | 'when-ready'

/** Runs this program again in the background. Resolves with the exit status for the parent. */
export async function runInBackground(
  script: string,
  words: readonly string[],
  detach: Detach = 'at-start',
): Promise<number> {
  const all = [...process.execArgv, script, ...words]
  const { settled } = startInBackground(process.execPath, all, 'inherit', detach)
  const { status } = await settled
  return status ?? 1
}

/** The outcome of starting a daemon. */
export interface Settled {
  /** 0: ready. null: killed by a signal, or could not be spawned. */
  readonly status: number | null
  readonly signal: NodeJS.Signals | null
  /** Why it could not be run. */
  readonly error?: Error
}

/**
 * Starts an Ashlar daemon and waits for its readiness. Any other program daemonizes by itself and
 * exits here with status 0. `errors` is the child's standard error until it is ready.
 */
export function startInBackground(
  program: string,
  words: readonly string[],
  errors: 'inherit' | 'ignore' | 'pipe',
  detach: Detach = 'at-start',
  variables: Readonly<Record<string, string>> = {},
): { readonly child: ChildProcess; readonly settled: Promise<Settled> } {
  const child = spawn(program, words, {
    detached: detach === 'at-start',
    stdio: ['ignore', 'ignore', errors, 'pipe'],
    env: { ...process.env, ...variables, [READY_FD_VARIABLE]: String(READY_FD) },
  })
  const settled = new Promise<Settled>(resolve => {
    const pipe = child.stdio[READY_FD] as Readable | undefined
    const settle = (how: Settled): void => {
      pipe?.destroy()
      child.unref()
      resolve(how)
    }
    pipe?.on('data', () => settle({ status: 0, signal: null }))
    pipe?.on('error', () => undefined)
    child.once('error', error => settle({ status: null, signal: null, error }))
    child.once('exit', (status, signal) => settle({ status, signal }))
  })
  return { child, settled }
}

const STANDARD_ERROR = 2

/**
 * Redirects standard error to `file`. The reader of the old pipe gets EOF, and crash output is
 * preserved.
 */
export function redirectErrors(file: string): void {
  const fd = openSync(file, 'a', 0o600)
  sys.dup2(fd, STANDARD_ERROR)
  closeSync(fd)
}

/**
 * Signals readiness to the waiting parent, if any, detaches from its terminal, and redirects
 * standard error to `errorFile`.
 */
export function signalReady(errorFile: string | undefined): void {
  const fd = process.env[READY_FD_VARIABLE]
  if (fd === undefined) return
  delete process.env[READY_FD_VARIABLE]
  sys.setsid() // fails harmlessly in a process that was detached at its start
  if (errorFile !== undefined) redirectErrors(errorFile === '-' ? '/dev/null' : errorFile)
  try {
    writeSync(Number(fd), 'ready\n')
    closeSync(Number(fd))
  } catch {
    // The parent has exited.
  }
}
