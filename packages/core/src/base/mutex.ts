/**
 * Mutex: runs asynchronous tasks one at a time, in the order of their arrival.
 */

export class Mutex {
  #tail: Promise<unknown> = Promise.resolve()

  /** Runs `task` after all earlier tasks have settled. Not reentrant: a nested call deadlocks. */
  run<T>(task: () => Promise<T> | T): Promise<T> {
    const result = this.#tail.then(task)
    this.#tail = result.catch(() => undefined)
    return result
  }

  /** Resolves when all tasks queued so far have settled. */
  async idle(): Promise<void> {
    await this.#tail
  }
}

/** A mutex for each key. It takes no memory for a key without tasks. */
export class KeyedMutex<K> {
  readonly #held = new Map<K, { readonly mutex: Mutex; tasks: number }>()

  async run<T>(key: K, task: () => Promise<T>): Promise<T> {
    const held = this.#held.get(key) ?? { mutex: new Mutex(), tasks: 0 }
    this.#held.set(key, held)
    held.tasks += 1
    try {
      return await held.mutex.run(task)
    } finally {
      held.tasks -= 1
      if (held.tasks === 0) this.#held.delete(key)
    }
  }
}
