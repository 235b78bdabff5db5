/** NextGraph: lets the calls that only a newer graph can run wait for the switch to it. */

import { Dict } from '../base/dict.ts'
import { delay, type Env } from '../env/env.ts'
import { Errno } from '../base/errno.ts'
import { type Failure, failure } from '../fops/fops.ts'
import type { Graph } from '../graph.ts'

/** In the xdata of a failure: the call may run again, and the volume has a newer volfile. */
const NEEDS_NEXT_GRAPH = 'needs-next-graph'
/** Calls fail once a graph has made them wait for so long. */
const WAIT_MS_MAX = 30_000
/** So often a waiting call makes the process ask another server for the volfile. */
const REMINDER_MS = 2000

export function refusedUntilNextGraph(errno: Errno = Errno.ENOTCONN): Failure {
  return failure(errno, new Dict().setInt(NEEDS_NEXT_GRAPH, 1))
}

export function needsNextGraph({ xdata }: Failure): boolean {
  return xdata?.has(NEEDS_NEXT_GRAPH) === true
}

/** For a call that has changed something, and for the error of an earlier call, which a repetition would hide. */
export function asFinal(failed: Failure): Failure {
  return needsNextGraph(failed) ? failure(failed.errno) : failed
}

export class NextGraph {
  readonly #env: Env
  readonly #current: () => Graph
  readonly #deadlines = new WeakMap<Graph, number>()
  readonly #waiters = new Set<() => void>()

  constructor(env: Env, current: () => Graph) {
    this.#env = env
    this.#current = current
  }

  get hasWaiters(): boolean {
    return this.#waiters.size > 0
  }

  /** Runs a call, and again on the next graph for as long as it `isRefused`. Returns its last result. */
  async repeating<T>(call: () => Promise<T>, isRefused: (result: T) => boolean): Promise<T> {
    for (;;) {
      const graph = this.#current()
      const result = await call()
      if (!isRefused(result) || !(await this.after(graph))) return result
    }
  }

  /** Resolves to true when `graph` has been replaced or is current again, and to false at its deadline. */
  async after(graph: Graph): Promise<boolean> {
    const { clock, log } = this.#env
    const deadline = this.#deadlines.getOrInsert(graph, clock.monotonic() + WAIT_MS_MAX)
    const { promise: switched, resolve: wake } = Promise.withResolvers<void>()
    this.#waiters.add(wake)
    const isOutgrown = (): boolean =>
      this.#current() === graph && graph.info.outgrownLeaves.size > 0
    while (isOutgrown() && clock.monotonic() < deadline) {
      await Promise.race([switched, delay(clock, REMINDER_MS)])
      if (isOutgrown()) graph.info.process.volfileOutdated?.()
    }
    this.#waiters.delete(wake)
    if (!isOutgrown()) {
      this.#deadlines.delete(graph)
      return true
    }
    log.warning('a call fails because glusterd has not sent the volfile of an add-brick')
    return false
  }

  /** Call after a switch. */
  switched(): void {
    for (const wake of this.#waiters) wake()
  }
}
