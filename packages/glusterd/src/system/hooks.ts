/**
 * Hook scripts: executables of the operator that run before and after volume operations
 * (xlators/mgmt/glusterd/src/glusterd-hooks.c), and when a problem begins or ends.
 * Their failure is logged and changes nothing.
 */

import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { readdirSync } from 'node:fs'
import { join } from 'node:path'
import type { Env, Timer } from '@ashlar/core'
import { sendSignal } from './launcher.ts'

export const HOOKED_OPERATIONS = [
  'create',
  'delete',
  'start',
  'stop',
  'set',
  'reset',
  'add-brick',
  'remove-brick',
] as const
export type HookedOperation = (typeof HOOKED_OPERATIONS)[number]
/** These have only `post` scripts. */
export const PROBLEM_HOOKS = ['problem-raised', 'problem-cleared'] as const
export type ProblemHook = (typeof PROBLEM_HOOKS)[number]
export type HookPhase = 'pre' | 'post'

/** A script is killed after this time, so that it cannot block a command forever. */
const SCRIPT_MS_MAX = 60_000

/** Their scripts get `--gd-workdir` as the last argument. */
const WITH_WORK_DIRECTORY: readonly HookedOperation[] = ['start', 'set', 'reset', 'add-brick']

export class Hooks {
  readonly #workDirectory: string
  readonly #directory: string
  readonly #env: Env
  readonly #environment: NodeJS.ProcessEnv
  /** Post scripts run sequentially in the background; the reply does not wait for them. */
  #queue: Promise<void> = Promise.resolve()

  constructor(paths: { workDirectory: string; runDirectory: string }, env: Env) {
    this.#directory = join(paths.workDirectory, 'hooks/1')
    this.#workDirectory = paths.workDirectory
    this.#env = env
    this.#environment = {
      ...process.env,
      GLUSTERD_WORKDIR: paths.workDirectory,
      DEFAULT_VAR_RUN_DIRECTORY: paths.runDirectory,
    }
  }

  /** Runs the `pre` scripts and waits for them. */
  pre(operation: HookedOperation, volume: string, words: readonly string[] = []): Promise<void> {
    return this.#runAll(operation, 'pre', volume, words)
  }

  /** Queues the `post` scripts. */
  post(operation: HookedOperation, volume: string, words: readonly string[] = []): void {
    this.#queue = this.#queue.then(() => this.#runAll(operation, 'post', volume, words))
  }

  /** Runs the admitted scripts with `input` on standard input, and waits for them. They delay no volume's scripts. */
  async problem(
    hook: ProblemHook,
    words: readonly string[],
    input: string,
    admit: (name: string) => boolean,
  ): Promise<void> {
    const directory = join(this.#directory, hook, 'post')
    for (const name of scriptsIn(directory))
      if (admit(name)) await this.#run(join(directory, name), words, input)
  }

  /** Resolves when all queued post scripts have run. */
  idle(): Promise<void> {
    return this.#queue
  }

  async #runAll(
    operation: HookedOperation,
    phase: HookPhase,
    volume: string,
    words: readonly string[],
  ): Promise<void> {
    const directory = join(this.#directory, operation, phase)
    const last = WITH_WORK_DIRECTORY.includes(operation)
      ? [`--gd-workdir=${this.#workDirectory}`]
      : []
    for (const name of scriptsIn(directory)) {
      await this.#run(join(directory, name), [`--volname=${volume}`, ...words, ...last])
    }
  }

  async #run(script: string, words: readonly string[], input?: string): Promise<void> {
    let result: string
    let timer: Timer | undefined
    try {
      // spawn throws some errors instead of emitting them, such as ETXTBSY and ELOOP.
      const child = spawn(script, words, {
        env: this.#environment,
        // A process group of its own lets the time limit end its children too.
        detached: true,
        stdio: [input === undefined ? 'ignore' : 'pipe', 'ignore', 'ignore'],
      })
      // A script need not read its input.
      child.stdin?.on('error', () => {}).end(input)
      timer = this.#env.clock.after(SCRIPT_MS_MAX, () => {
        if (child.pid !== undefined) sendSignal(-child.pid, 'SIGKILL')
      })
      await once(child, 'exit')
      result = String(child.exitCode ?? child.signalCode)
    } catch (error) {
      result = (error as Error).message
    }
    timer?.cancel()
    if (result !== '0') this.#env.log.warning('hook script failed', { script, result })
  }
}

/** Names that begin with S, except what package managers leave behind, in order. */
function scriptsIn(directory: string): string[] {
  try {
    return readdirSync(directory)
      .filter(name => name.startsWith('S') && !/\.rpm(save|new)$/.test(name))
      .sort()
  } catch {
    return []
  }
}
