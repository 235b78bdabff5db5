/**
 * Election: which of a node's overlapping plug-ins serves. Each keeps a file locked whose name is its rank:
 * the newest that is not terminating comes first. An older one serves again if that one dies.
 */

import { closeSync, mkdirSync, openSync, readdirSync, renameSync, rmSync } from 'node:fs'
import { join } from 'node:path'
import { delay, type Env, Errno, errnoText } from '@ashlar/core'
import * as sys from '@ashlar/sys'

export const POLL_MS = 100
const NANOSECOND_DIGITS = 20

export class Election {
  readonly #directory: string
  /** The system's monotonic clock, which all processes share. */
  readonly #started = String(process.hrtime.bigint()).padStart(NANOSECOND_DIGITS, '0')
  #name = `.${this.#started}`

  constructor(stateDirectory: string) {
    this.#directory = join(stateDirectory, 'plugins')
    mkdirSync(this.#directory, { recursive: true })
    // Locked before it has a rank, or another plug-in would remove it as a dead one's.
    tryLock(join(this.#directory, this.#name), sys.LOCK_EX)
    this.#rank(1)
  }

  resign(): void {
    this.#rank(0)
  }

  isFirst(): boolean {
    for (const name of readdirSync(this.#directory)) {
      if (name.startsWith('.') || name === this.#name) continue
      using dead = tryLock(join(this.#directory, name), sys.LOCK_SH)
      if (dead !== undefined) rmSync(join(this.#directory, name), { force: true })
      else if (name > this.#name) return false
    }
    return true
  }

  #rank(tier: number): void {
    const name = `${tier}-${this.#started}`
    renameSync(join(this.#directory, this.#name), join(this.#directory, name))
    this.#name = name
  }
}

/** Waits for as long as another process has the lock. */
export async function lockFile({ clock, log }: Env, path: string): Promise<Disposable> {
  for (let attempt = 0; ; attempt++) {
    const lock = tryLock(path, sys.LOCK_EX)
    if (lock !== undefined) return lock
    if (attempt === 0) log.info('waiting for the previous process', { lock: path })
    await delay(clock, POLL_MS)
  }
}

function tryLock(path: string, kind: number): Disposable | undefined {
  const fd = openSync(path, 'a', 0o600)
  const result = sys.flock(fd, kind | sys.LOCK_NB)
  if (result === 0) return { [Symbol.dispose]: () => closeSync(fd) }
  closeSync(fd)
  if (result !== -Errno.EAGAIN) throw new Error(`cannot lock ${path}: ${errnoText(-result)}`)
  return undefined
}
