/** Limits on concurrent work. */

/** Calls `work` for each item, at most `limit` at a time. */
export async function forEachConcurrently<T>(
  items: readonly T[],
  limit: number,
  work: (item: T, position: number) => Promise<void>,
): Promise<void> {
  let next = 0
  const worker = async (): Promise<void> => {
    while (next < items.length) {
      const position = next++
      await work(items[position] as T, position)
    }
  }
  await Promise.all(Array.from({ length: Math.min(limit, items.length) }, worker))
}

/** A number of units that tasks share. Tasks that wait for units get them in order. */
export class Semaphore {
  readonly #waiting: { readonly units: number; readonly resume: () => void }[] = []
  #free: number

  constructor(units: number) {
    this.#free = units
  }

  /** `units` must not exceed the total. */
  async acquire(units = 1): Promise<void> {
    if (this.#waiting.length === 0 && units <= this.#free) this.#free -= units
    else await new Promise<void>(resume => this.#waiting.push({ units, resume }))
  }

  release(units = 1): void {
    this.#free += units
    for (let next = this.#waiting[0]; next && next.units <= this.#free; next = this.#waiting[0]) {
      this.#free -= next.units
      this.#waiting.shift()
      next.resume()
    }
  }

  async run<T>(task: () => Promise<T>, units = 1): Promise<T> {
    await this.acquire(units)
    try {
      return await task()
    } finally {
      this.release(units)
    }
  }
}
