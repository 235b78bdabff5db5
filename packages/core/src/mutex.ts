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
