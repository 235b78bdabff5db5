/** The model of the torture test: the writes to each key, and the values that a read may return. */

/** A key names one observable fact, such as a block of a file or the mode of an entry. */
export type Facts = Record<string, string>
/** The allowed values of each key. Every other key must be absent. */
export type Expectation = ReadonlyMap<string, readonly string[]>

export const ABSENT = 'absent'
/** Allows every value. */
export const ANY = 'any'

export interface Write {
  readonly value: string
  /** A further value that the key may have if the write is interrupted, or lost before its sync. */
  readonly partial?: string | undefined
  readonly isSynced: boolean
  acknowledgedMs?: number
}

export function exactly(facts: Facts): Expectation {
  return new Map(Object.entries(facts).map(([key, value]) => [key, [value]]))
}

/** A line for each key whose value is not allowed. */
export function violations(expected: Expectation, facts: Facts): string[] {
  return [...new Set([...expected.keys(), ...Object.keys(facts)])].sort().flatMap(key => {
    const [value, allowed] = [facts[key] ?? ABSENT, expected.get(key) ?? [ABSENT]]
    if (allowed.includes(value) || allowed.includes(ANY)) return []
    return [`${JSON.stringify(key)} is ${value}, expected ${allowed.join(' or ')}`]
  })
}

export class History {
  /** Set by a fault that may lose unsynced writes. */
  isLossy = false
  #base: Expectation = new Map()
  readonly #writes = new Map<string, Write[]>()

  /** Starts again from a state that is on the disks. */
  reset(base: Expectation): void {
    this.#base = base
    this.#writes.clear()
    this.isLossy = false
  }

  begin(key: string, write: Write): Write {
    this.#writes.set(key, [...(this.#writes.get(key) ?? []), write])
    return write
  }

  /** Records the writes that `call` makes. If it rejects, they stay unacknowledged. */
  async record(writes: Record<string, Write>, call: () => Promise<unknown>): Promise<void> {
    for (const [key, write] of Object.entries(writes)) this.begin(key, write)
    await call()
    for (const write of Object.values(writes)) write.acknowledgedMs = performance.now()
  }

  /** The values of the last write that was safe at `sinceMs`, and of all later writes. */
  allowed(key: string, sinceMs = Infinity, isLossy = this.isLossy): string[] {
    let values = [...(this.#base.get(key) ?? [ABSENT])]
    for (const { value, partial, isSynced, acknowledgedMs = Infinity } of this.#writes.get(key) ??
      []) {
      if (acknowledgedMs < sinceMs && (isSynced || !isLossy)) values = [value]
      else values.push(value, partial ?? value)
    }
    return [...new Set(values)]
  }

  expectation(sinceMs = Infinity, isLossy = this.isLossy): Expectation {
    const keys = [...this.#base.keys(), ...this.#writes.keys()]
    return new Map(keys.map(key => [key, this.allowed(key, sinceMs, isLossy)]))
  }
}
