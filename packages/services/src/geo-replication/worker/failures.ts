/** Failures: the entries and objects that could not be replicated, and when each is tried again. */

import { type Clock, Errno, type Gfid, gfidText, NULL_GFID, parseGfid } from '@ashlar/core'
import { FopError } from '../volume.ts'
import type { Changes } from './changes.ts'

/** Beyond this the failures are forgotten, and a comparison finds them again. */
const FAILURES_MAX = 10_000
const RETRY_MS_MIN = 1000
const RETRY_MS_MAX = 600_000

/** With `name`, an entry of the directory `gfid`. */
export interface Subject {
  readonly gfid: Gfid
  readonly name?: string | undefined
}

export interface FailedItem extends Subject {
  readonly reason: string
  readonly attempts: number
  /** Monotonic. */
  retryAt: number
}

export class Failures {
  /** Failures were forgotten. */
  overflowed = false
  /** Failures with ENOTCONN so far. */
  disconnects = 0
  readonly #clock: Clock
  readonly #items = new Map<string, FailedItem>()
  /** The items that the current round is trying again. */
  readonly #retried = new Map<string, FailedItem>()

  constructor(clock: Clock) {
    this.#clock = clock
  }

  get items(): FailedItem[] {
    return [...new Map([...this.#retried, ...this.#items]).values()]
  }

  get isEmpty(): boolean {
    return this.#items.size + this.#retried.size === 0 && !this.overflowed
  }

  /** Also true if the subject may be among the failures that found no room. */
  has(subject: Subject): boolean {
    return this.#items.has(subjectText(subject)) || this.#items.size >= FAILURES_MAX
  }

  /** Runs `work`, and records the subject if a fop fails. */
  async attempt<T>(subject: Subject, work: () => Promise<T>): Promise<T | undefined> {
    try {
      return await work()
    } catch (error) {
      if (!(error instanceof FopError)) throw error
      if (error.errno === Errno.ENOTCONN) this.disconnects += 1
      this.add(subject, error.message)
      return undefined
    }
  }

  add({ gfid, name }: Subject, reason: string): void {
    const key = subjectText({ gfid, name })
    if (this.#items.size >= FAILURES_MAX) this.overflowed = true
    if (this.#items.has(key) || this.#items.size >= FAILURES_MAX) return
    const attempts = (this.#retried.get(key)?.attempts ?? 0) + 1
    const pauseMs = attempts === 1 ? 0 : Math.min(RETRY_MS_MAX, RETRY_MS_MIN * 2 ** attempts)
    const retryAt = this.#clock.monotonic() + pauseMs
    this.#items.set(key, { gfid, name, reason, attempts, retryAt })
  }

  /** Makes every item due. */
  hasten(): void {
    for (const item of this.#items.values()) item.retryAt = 0
  }

  /** Adds the objects that have changed again, and with `due` the items whose time has come. */
  retryIn(changes: Changes, due = true): void {
    const now = due ? this.#clock.monotonic() : -1
    for (const [key, item] of this.#items) {
      const { gfid, name } = item
      if (item.retryAt > now && (name !== undefined || !changes.objects.has(gfid))) continue
      if (name === undefined) changes.object(gfid).whole = true
      else changes.entry(gfid, name, NULL_GFID, true)
      this.#items.delete(key)
      this.#retried.set(key, item)
    }
  }

  /** The retried items that have not failed again have succeeded. */
  endRound(): void {
    this.#retried.clear()
  }
}

export function subjectText({ gfid, name }: Subject): string {
  return name === undefined ? gfidText(gfid) : `${gfidText(gfid)}/${name}`
}

export function parseSubject(text: string): Subject | undefined {
  const [id = '', name] = text.split('/')
  const gfid = parseGfid(id)
  return gfid === undefined ? undefined : { gfid, name }
}
