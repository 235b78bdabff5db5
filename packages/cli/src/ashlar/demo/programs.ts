/** Runs the programs of bin/ for the demo. */

import { type ChildProcess, spawn } from 'node:child_process'
import { join } from 'node:path'
import { setTimeout as delay } from 'node:timers/promises'
import { systemClock } from '@ashlar/core'
import type { ServerPaths } from './home.ts'

/** A failure that the user can fix. It is printed without a stack. */
export class DemoError extends Error {}

export type Print = (text: string) => void

const START_MS_MAX = 30_000
export const EXIT_MS_MAX = 20_000
const POLL_MS = 50
/** A terminal sends these to the whole foreground process group. */
export const STOP_SIGNALS: readonly string[] = ['SIGINT', 'SIGTERM', 'SIGHUP']

interface Outcome {
  /** The exit status, the name of a signal, or the errno name of a failed spawn. */
  readonly status: number | string | null
  readonly out: string
  readonly err: string
}

function environment(server: ServerPaths): NodeJS.ProcessEnv {
  return {
    ...process.env,
    ASHLAR_WORKDIR: server.work,
    ASHLAR_RUNDIR: server.run,
    ASHLAR_LOGDIR: server.log,
    ASHLAR_API_SOCKET: server.apiSocket,
    ASHLAR_API_ADDRESS: undefined,
  }
}

/** Runs a program of bin/ and resolves with its output. Rejects with DemoError if it fails. */
export async function run(
  server: ServerPaths,
  program: string,
  args: readonly string[],
): Promise<string> {
  const { status, out, err } = await execute(join(server.bin, program), args, environment(server))
  if (status === 0) return out
  throw new DemoError(`${program} ${args.join(' ')}\n${(err || out || `ended: ${status}`).trim()}`)
}

/** Runs a program in its own session, so that a repeated Ctrl-C cannot interrupt the teardown. */
export async function execute(
  program: string,
  args: readonly string[],
  env = process.env,
): Promise<Outcome> {
  for (;;) {
    const outcome = await executeOnce(program, args, env)
    // Such a signal arrived between fork and setsid, before the program ran.
    if (!STOP_SIGNALS.includes(String(outcome.status))) return outcome
  }
}

function executeOnce(
  program: string,
  args: readonly string[],
  env: NodeJS.ProcessEnv,
): Promise<Outcome> {
  return new Promise(resolve => {
    const child = spawn(program, args, { env, stdio: ['ignore', 'pipe', 'pipe'], detached: true })
    let out = ''
    let err = ''
    child.stdout.setEncoding('utf8').on('data', (text: string) => (out += text))
    child.stderr.setEncoding('utf8').on('data', (text: string) => (err += text))
    child.once('error', (error: NodeJS.ErrnoException) =>
      resolve({ status: error.code ?? null, out, err: error.message }),
    )
    child.once('close', (code, signal) => resolve({ status: signal ?? code, out, err }))
  })
}

/** A glusterd in its own session, where Ctrl-C does not reach it. */
export class Daemon {
  readonly port: number
  readonly exited: Promise<unknown>
  /** Undefined while it runs. */
  exitReason: string | undefined
  readonly #server: ServerPaths
  readonly #child: ChildProcess
  #errors = ''

  constructor(server: ServerPaths, port: number) {
    this.#server = server
    this.port = port
    // Other machines may mount the volume, but only this one may open the console.
    const env = { ...environment(server), ASHLAR_API_ADDRESS: '127.0.0.1' }
    const child = spawn(
      join(server.bin, 'glusterd'),
      ['--no-daemon', '--port', String(port), '--pid-file', server.daemonPidFile],
      { env, stdio: ['ignore', 'ignore', 'pipe'], detached: true },
    )
    this.#child = child
    child.stderr.setEncoding('utf8').on('data', (text: string) => (this.#errors += text))
    this.exited = new Promise(resolve => {
      child.once('error', error => resolve((this.exitReason = error.message)))
      child.once('exit', (code, signal) => resolve((this.exitReason = signal ?? `status ${code}`)))
    })
  }

  /** Resolves when it replies to commands. */
  async ready(): Promise<void> {
    const deadline = systemClock.monotonic() + START_MS_MAX
    while (this.exitReason === undefined) {
      try {
        await run(this.#server, 'gluster', ['volume', 'list'])
        return
      } catch (error) {
        if (systemClock.monotonic() > deadline) {
          const { message } = error as Error
          throw new DemoError(`glusterd does not reply. See ${this.#server.daemonLog}\n${message}`)
        }
        await sleep(POLL_MS)
      }
    }
    throw new DemoError(`glusterd did not start (${this.exitReason}). ${this.#errors}`)
  }

  async stop(): Promise<void> {
    if (this.exitReason !== undefined) return
    this.#child.kill('SIGTERM')
    const timer = systemClock.after(EXIT_MS_MAX, () => this.#child.kill('SIGKILL'))
    await this.exited
    timer.cancel()
  }
}

/** Keeps the process alive, unlike a timer of the clock. Resolves early when `signal` aborts. */
export function sleep(ms: number, signal?: AbortSignal): Promise<void> {
  return delay(ms, undefined, { signal }).catch(() => undefined)
}

/** Waits until `condition` holds. Returns false after `ms`. */
export async function within(ms: number, condition: () => boolean): Promise<boolean> {
  const deadline = systemClock.monotonic() + ms
  while (!condition()) {
    if (systemClock.monotonic() > deadline) return false
    await sleep(POLL_MS)
  }
  return true
}
