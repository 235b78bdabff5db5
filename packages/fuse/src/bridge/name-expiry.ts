/**
 * NameExpiry: queues the names that the kernel is to look up again (dentries.ts).
 *
 * The kernel takes the directory's lock for each name, and a slow request can hold that lock. So
 * each directory has its own queue, and the directories take turns, one batch at a time.
 */

import { WRITE_EACH_MAX } from '@ashlar/sys'
import type { Node } from './nodes.ts'

/** Maximum number of pool threads that wait for directory locks. */
const WORKERS_MAX = 4

type Send = (directory: Node, names: readonly string[]) => Promise<void>

interface Queue {
  /** Sent from the end: a single changed name must not wait for a whole directory. */
  readonly names: string[]
  readonly drained: (() => void)[]
}

export class NameExpiry {
  readonly #send: Send
  readonly #queues = new Map<Node, Queue>()
  /** The directories that have a queue and no worker, in order. */
  readonly #waiting = new Set<Node>()
  #workers = 0

  constructor(send: Send) {
    this.#send = send
  }

  /** Resolves when the directory's queue is empty. */
  expire(directory: Node, names: readonly string[]): Promise<void> {
    let queue = this.#queues.get(directory)
    if (queue === undefined) {
      if (names.length === 0) return Promise.resolve()
      queue = { names: [], drained: [] }
      this.#queues.set(directory, queue)
      this.#waiting.add(directory)
    }
    for (const name of names) queue.names.push(name)
    const { drained } = queue
    const done = new Promise<void>(resolve => drained.push(resolve))
    if (this.#workers < WORKERS_MAX) void this.#work()
    return done
  }

  pending(directory: Node): readonly string[] {
    return this.#queues.get(directory)?.names ?? []
  }

  async #work(): Promise<void> {
    this.#workers += 1
    for (const directory of this.#waiting) {
      this.#waiting.delete(directory)
      const { names, drained } = this.#queues.get(directory) as Queue
      const first = Math.max(0, names.length - WRITE_EACH_MAX)
      const batch = names.slice(first)
      await this.#send(directory, batch)
      names.splice(first, batch.length)
      if (names.length > 0) {
        this.#waiting.add(directory)
        continue
      }
      this.#queues.delete(directory)
      for (const resolve of drained) resolve()
    }
    this.#workers -= 1
  }
}
