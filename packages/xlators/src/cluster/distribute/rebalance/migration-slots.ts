/** MigrationSlots: limits the migrations in flight to what `cluster.rebal-throttle` allows. */

const LIMITS: Readonly<Record<string, number>> = { lazy: 1, normal: 8, aggressive: 32 }

export class MigrationSlots {
  readonly #setting: () => string
  readonly #waiting: (() => void)[] = []
  #running = 0

  /** The setting is read for every file, so a change applies to a running job. */
  constructor(setting: () => string) {
    this.#setting = setting
  }

  /** Resolves when a migration may begin. The caller must call `leave` when it has ended. */
  enter(): Promise<void> {
    const entered = new Promise<void>(resolve => this.#waiting.push(resolve))
    this.#admit()
    return entered
  }

  leave(): void {
    this.#running -= 1
    this.#admit()
  }

  #admit(): void {
    const setting = this.#setting().toLowerCase()
    const limit = LIMITS[setting] ?? (Number.parseInt(setting, 10) || 1)
    while (this.#running < limit && this.#waiting.length > 0) {
      this.#running += 1
      this.#waiting.shift()?.()
    }
  }
}
