/**
 * History: a ring of recent samples for each volume and for the pool. A slot is a step of wall-clock
 * time, so the samples of different servers can be added up.
 */

import { HISTORY_SECONDS_MAX } from '@ashlar/contract'

export const STEP_SECONDS = 5
const SLOTS = HISTORY_SECONDS_MAX / STEP_SECONDS + 2

export type Series = (number | null)[]

/** `width` numbers for each slot, after the number of the slot that they belong to. */
export class History {
  readonly #width: number
  readonly #rings = new Map<string, Float64Array>()

  constructor(width: number) {
    this.#width = width
  }

  set(key: string, slot: number, values: readonly number[]): void {
    const ring = this.#rings.get(key) ?? new Float64Array(SLOTS * (this.#width + 1))
    this.#rings.set(key, ring)
    ring.set([slot, ...values], this.#offset(slot))
  }

  /** Stores the result of another history's `read`. Its gaps leave the present samples alone. */
  merge(key: string, firstSlot: number, columns: readonly Series[]): void {
    for (const n of columns[0]?.keys() ?? []) {
      const values = columns.map(series => series[n]).filter(value => typeof value === 'number')
      if (values.length === this.#width) this.set(key, firstSlot + n, values)
    }
  }

  keys(): string[] {
    return [...this.#rings.keys()]
  }

  /** One series for each of the `width` numbers. */
  read(key: string, firstSlot: number, count: number): Series[] {
    const ring = this.#rings.get(key)
    return Array.from({ length: this.#width }, (_, column) =>
      Array.from({ length: count }, (_unused, n) => {
        const offset = this.#offset(firstSlot + n)
        return ring?.[offset] === firstSlot + n ? (ring[offset + 1 + column] ?? null) : null
      }),
    )
  }

  /** Frees the rings of all other keys. */
  retain(keys: ReadonlySet<string>): void {
    for (const key of this.#rings.keys()) if (!keys.has(key)) this.#rings.delete(key)
  }

  #offset(slot: number): number {
    return (slot % SLOTS) * (this.#width + 1)
  }
}

/** Null where every series has null. */
export function sumOf(all: readonly Series[], count: number): Series {
  return Array.from({ length: count }, (_, n) => {
    const values = all.map(series => series[n]).filter(value => typeof value === 'number')
    return values.length === 0 ? null : values.reduce((a, b) => a + b)
  })
}
