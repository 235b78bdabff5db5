/**
 * Sender: delivers this server's events to one webhook, in order and at least once. The journal is
 * its queue, and a file holds its position, so deliveries resume after a restart of glusterd.
 */

import { mkdirSync } from 'node:fs'
import { dirname } from 'node:path'
import type { PoolEvent, WebhookDelivery } from '@ashlar/contract'
import { Backoff, delay, type Env } from '@ashlar/core'
import { Periodic } from '../../../system/periodic.ts'
import { readIfPresent, replaceFile } from '../../../system/files.ts'
import type { Entry, Journal } from '../journal.ts'
import { postEvent, type PostFailure } from './post.ts'
import { receives, type Webhook } from './webhook.ts'

const RETRY_MS_MIN = 1_000
const RETRY_MS_MAX = 60_000
/** An event of this age is dropped at its next failure. */
const EVENT_SECONDS_MAX = 24 * 3600
/** Follows the position in the file if the latest attempt has succeeded. */
const CONFIRMED = 'confirmed\n'

export class Sender {
  readonly #env: Env
  readonly #journal: Journal
  readonly #webhook: Webhook
  readonly #file: string
  readonly #task: Periodic
  readonly #stopped = new AbortController()
  /** The sequence number of the last event that was delivered or dropped. */
  #position: number
  #delivered = 0
  #dropped = 0
  #failure: string | null = null
  #confirmed = false

  /** A new webhook receives the events from now on. */
  constructor(env: Env, journal: Journal, webhook: Webhook, file: string) {
    this.#env = env
    this.#journal = journal
    this.#webhook = webhook
    this.#file = file
    this.#task = new Periodic(env, `webhook ${webhook.id}`, RETRY_MS_MAX, () => this.#drain())
    const saved = this.#load()
    this.#position = saved ?? journal.ownHead
    if (saved === undefined) this.#save()
    this.wake()
  }

  get status(): Omit<WebhookDelivery, 'server'> {
    const pending = this.#pending().length
    const counts = { pending, delivered: this.#delivered, dropped: this.#dropped }
    return { ...counts, failure: this.#failure, confirmed: this.#confirmed }
  }

  /** Sends an event that is not in the journal, once. Resolves with the reason of a failure. */
  async test(event: PoolEvent): Promise<string | null> {
    const failure = await postEvent(this.#env.clock, this.#webhook, event)
    this.#recordAttempt(failure)
    return this.#failure
  }

  wake(): void {
    this.#task.wake()
  }

  /** Aborts the request in flight. */
  stop(): Promise<void> {
    this.#stopped.abort()
    return this.#task.stop()
  }

  async #drain(): Promise<void> {
    const { clock, log } = this.#env
    const { signal } = this.#stopped
    const backoff = new Backoff(RETRY_MS_MIN, RETRY_MS_MAX)
    for (let [entry] = this.#pending(); entry !== undefined; [entry] = this.#pending()) {
      const failure = await postEvent(clock, this.#webhook, entry.event, signal)
      if (failure !== undefined && signal.aborted) return
      if (failure !== undefined && failure.reason !== this.#failure) {
        // The URL may contain a credential.
        log.warning('a webhook has failed', { webhook: this.#webhook.id, reason: failure.reason })
      }
      this.#recordAttempt(failure)
      if (failure === undefined) this.#delivered += 1
      else if (failure.permanent || clock.wall().sec - entry.event.ts > EVENT_SECONDS_MAX) {
        this.#dropped += 1
      } else {
        await delay(clock, Math.max(backoff.next(), failure.retryAfterMs ?? 0), signal)
        continue
      }
      backoff.reset()
      this.#position = entry.sequence
      this.#save()
    }
  }

  #recordAttempt(failure: PostFailure | undefined): void {
    this.#failure = failure?.reason ?? null
    if (this.#confirmed === (failure === undefined)) return
    this.#confirmed = failure === undefined
    this.#save()
  }

  #pending(): Entry[] {
    const entries = this.#journal.ownAfter(this.#position)
    return entries.filter(({ event }) => receives(this.#webhook, event))
  }

  #load(): number | undefined {
    try {
      const text = readIfPresent(this.#file) ?? ''
      this.#confirmed = text.endsWith(CONFIRMED)
      const position = Number.parseInt(text, 10)
      return Number.isSafeInteger(position) ? position : undefined
    } catch (error) {
      this.#warnAboutFile(error)
      return undefined
    }
  }

  /** After a failure, a restart repeats deliveries. */
  #save(): void {
    try {
      mkdirSync(dirname(this.#file), { recursive: true, mode: 0o700 })
      replaceFile(this.#file, `${this.#position}\n${this.#confirmed ? CONFIRMED : ''}`)
    } catch (error) {
      this.#warnAboutFile(error)
    }
  }

  #warnAboutFile(error: unknown): void {
    this.#env.log.warning("cannot keep a webhook's position", { reason: (error as Error).message })
  }
}
