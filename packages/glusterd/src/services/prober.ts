/** Prober: finds processes that no longer reply or have rejected a volfile, over their control sockets. */

import type { Env } from '@ashlar/core'
import { type Rejections, rejectionsOf } from '@ashlar/host'
import { callProcess, pingProcess } from '../system/control-call.ts'
import { flagValue, type Launcher } from '../system/launcher.ts'
import { Periodic } from '../system/periodic.ts'

const INTERVAL_MS = 5_000
/** The interval while a process is silent. */
const RETRY_MS = 1_000
const REPLY_MS_MAX = 5_000
/** One missed reply can be due to a stall of glusterd itself. */
const MISSES_MAX = 2

export class Prober {
  readonly #env: Env
  readonly #launcher: Launcher
  readonly #task: Periodic
  /** The pings in a row that each process has missed, by pid. */
  readonly #misses = new Map<number, number>()
  readonly #rejections = new Map<number, Rejections>()

  /** `pids` returns the processes to probe. */
  constructor(env: Env, launcher: Launcher, pids: () => readonly number[]) {
    this.#env = env
    this.#launcher = launcher
    this.#task = new Periodic(env, 'probing processes', INTERVAL_MS, () =>
      this.#probeAll([...new Set(pids())]),
    )
  }

  start(): void {
    this.#task.wake(INTERVAL_MS)
  }

  /** Does not wait for the pings in flight, which change nothing. */
  stop(): void {
    void this.#task.stop()
  }

  isHung(pid: number | undefined): boolean {
    return (this.#misses.get(pid ?? 0) ?? 0) >= MISSES_MAX
  }

  rejections(pid: number | undefined): Rejections {
    return this.#rejections.get(pid ?? 0) ?? new Map()
  }

  async #probeAll(pids: readonly number[]): Promise<void> {
    for (const table of [this.#misses, this.#rejections])
      for (const pid of table.keys()) if (!pids.includes(pid)) table.delete(pid)
    await Promise.all(pids.map(pid => this.#probe(pid)))
    if (this.#misses.size > 0) this.#task.wake(RETRY_MS)
  }

  async #probe(pid: number): Promise<void> {
    const socket = flagValue(this.#launcher.commandLine(pid), '-S')
    if (socket === undefined) return
    if (await pingProcess(this.#env, socket, REPLY_MS_MAX)) {
      this.#misses.delete(pid)
      // A brick of GlusterFS fails the request, and reports nothing.
      const reply = await callProcess(this.#env, socket, 'NODE_STATUS', {})
      if (reply !== undefined) this.#rejections.set(pid, rejectionsOf(reply.output))
      return
    }
    const misses = (this.#misses.get(pid) ?? 0) + 1
    this.#misses.set(pid, misses)
    if (misses === MISSES_MAX) this.#env.log.error('a process does not reply', { pid, socket })
  }
}
