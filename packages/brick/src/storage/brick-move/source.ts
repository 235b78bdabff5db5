/**
 * Source: the source brick's side of one move. It runs sessions until one is sealed, and starts a new
 * one whenever the destination has been down.
 */

import { assert, type Clock, delay, haltOnAssertion, Mutex } from '@ashlar/core'
import type { LocalStorage } from '../../services.ts'
import type { Gate } from '../gate.ts'
import { ChangeFeed } from '../mirror/change-feed.ts'
import { type Send, SessionError } from '../mirror/commands.ts'
import { copyObject } from '../mirror/object-copy.ts'
import { Session } from '../mirror/session.ts'
import type { Brick } from '../posix/brick.ts'
import { Connection } from './connection.ts'
import type { MoveReport, MoveRequest } from './protocol.ts'

export const MOVE_CONSUMER = 'move'

const POLL_MS = 20
/** Between two rounds of mirroring, and between two sessions. */
const ROUND_INTERVAL_MS = 200
/** Before fops are held, rounds repeat until one is this short, but no longer than CATCH_UP_MS_MAX. */
const SHORT_ROUND_MS = 1_000
const CATCH_UP_MS_MAX = 30_000
/** Meanwhile changes are delayed, four times longer after each round. */
const THROTTLE_MS_MIN = 10
const THROTTLE_MS_MAX = 640
/** Then the holders of internal locks get this long to finish. A lock that outlasts the seal is lost. */
const RECALL_MS_MAX = 3_000
/** The commit fails if the last round takes longer. */
const DRAIN_MS_MAX = 20_000
/** Forwarding ends when no fop has arrived for this long, or after FORWARD_MS_MAX. */
const QUIET_MS = 2_000
const FORWARD_MS_MAX = 30_000

export class Source {
  readonly secret: string
  paused = false
  readonly #storage: LocalStorage
  readonly #brick: Brick
  readonly #gate: Gate
  readonly #clock: Clock
  readonly #request: MoveRequest
  #connection: Connection
  /** Serializes the rounds of the loop with those of `seal`. */
  readonly #mutex = new Mutex()
  #session: Session | undefined
  #state: MoveReport['state'] = 'connecting'
  #error: string | null = null
  /** When the crawl began and when it ended (monotonic). */
  #crawl: { readonly start: number; end?: number } | undefined
  #ended = false
  #forwarding = false

  constructor(storage: LocalStorage, request: MoveRequest) {
    const { brick } = storage
    this.#storage = storage
    this.secret = request.secret
    this.#brick = brick
    this.#gate = storage.gate
    this.#clock = brick.self.env.clock
    this.#request = request
    this.#connection = new Connection(brick.self, request)
    void this.#loop()
  }

  get sealed(): boolean {
    return this.#state === 'sealed' && !this.#forwarding
  }

  report(): MoveReport {
    const session = this.#session
    const now = this.#clock.monotonic()
    const { start = now, end = now } = this.#crawl ?? {}
    return {
      state: this.#state,
      files: session?.files ?? 0,
      bytes: session?.bytes ?? 0,
      filesTotal: session?.total?.files ?? null,
      bytesTotal: session?.total?.bytes ?? null,
      seconds: (end - start) / 1000,
      currentFile: session?.currentFile ?? '',
      error: this.#error,
      omitted: session?.omissions.report(),
    }
  }

  /** After a failure, or a commit that did not happen: serves clients again and starts a new session. */
  resume(): void {
    const committing = this.sealed || this.#gate.throttleMs > 0
    if (this.#state === 'failed' || committing) this.#abandon('connecting', null)
  }

  /** The gate stays as it is. */
  end(): void {
    this.#ended = true
    this.#session = undefined
    this.#connection.close()
  }

  /** Resolves when the destination is complete and durable. From then on every fop is held. */
  async seal(force: boolean): Promise<void> {
    const session = this.#session
    if (session === undefined || this.#state !== 'complete') {
      throw new Error(this.#error ?? 'the destination brick is not complete')
    }
    if (this.#gate.guard !== undefined) throw new Error('a snapshot of the brick is being taken')
    this.paused = false
    if (!force && session.omissions.count > 0) {
      session.retryOmitted()
      await this.#mutex.run(() => this.#step())
      requireAllFiles(session)
    }
    this.#gate.throttleMs = THROTTLE_MS_MIN
    try {
      await this.#within(session, CATCH_UP_MS_MAX * 2, () => this.#catchUp(session))
      await this.#within(session, DRAIN_MS_MAX, async () => {
        await this.#recallLocks(session)
        this.#gate.hold()
        while (this.#gate.changing > 0) await delay(this.#clock, 1)
        const { changes } = this.#gate
        await session.drain()
        if (!force) requireAllFiles(session)
        this.#storage.clients.seal()
        await session.seal(this.#storage.clients, this.#brick.custody.behind)
        if (this.#session !== session) return
        // The journal may have new records of bitrot detection. The destination's next scrub repeats that work.
        assert(this.#gate.changes === changes, 'a fop has changed the source of a sealed move')
        this.#state = 'sealed'
      })
    } catch (error) {
      this.#fail(session, error)
      throw error
    }
  }

  /** After the commit: serves the clients that have not switched yet, until they fall silent. */
  async forward(): Promise<void> {
    if (!this.sealed) return
    this.#forwarding = true
    this.#storage.hooks.of('features/upcall').endCaching()
    const gate = this.#gate
    const deadline = this.#clock.monotonic() + FORWARD_MS_MAX
    const waitFor = async (condition: () => boolean): Promise<void> => {
      while (!condition() && !this.#ended && this.#clock.monotonic() < deadline) {
        await delay(this.#clock, POLL_MS)
      }
    }
    // The destination has restarted; a new connection does not wait for a back-off.
    this.#connection.close()
    this.#connection = new Connection(this.#brick.self, this.#request)
    await waitFor(() => this.#connection.up)
    const { clients, hooks } = this.#storage
    gate.forwardedAt = this.#clock.monotonic()
    const isQuiet = (): boolean =>
      gate.forwarding === 0 && this.#clock.monotonic() - gate.forwardedAt > QUIET_MS
    // A client that holds a lock here must not write beside one that has got it from the destination.
    const isUnsafe = (): boolean => clients.superseded && hooks.of('features/locks').hasPosixLocks()
    if (!isUnsafe()) gate.open(this.#connection.client)
    await waitFor(() => isQuiet() || isUnsafe())
    await gate.close()
  }

  async #catchUp(session: Session): Promise<void> {
    const deadline = this.#clock.monotonic() + CATCH_UP_MS_MAX
    for (let took = Number.POSITIVE_INFINITY, now = 0; took > SHORT_ROUND_MS && now < deadline;) {
      const start = this.#clock.monotonic()
      await session.round()
      await session.sync()
      now = this.#clock.monotonic()
      took = now - start
      this.#gate.throttleMs = Math.min(THROTTLE_MS_MAX, this.#gate.throttleMs * 4)
    }
  }

  async #recallLocks(session: Session): Promise<void> {
    const deadline = this.#clock.monotonic() + RECALL_MS_MAX
    this.#gate.holdLocks()
    const locks = this.#storage.hooks.of('features/locks')
    while (locks.recallInternalLocks() && this.#clock.monotonic() < deadline) {
      await delay(this.#clock, POLL_MS)
      this.#requireCurrent(session)
    }
  }

  /** Runs `step` under the mutex, unless the session ends first. Rejects after `ms`. */
  #within(session: Session, ms: number, step: () => Promise<void>): Promise<void> {
    return new Promise((resolve, reject) => {
      const late = new SessionError(`the last changes were not copied within ${ms / 1000} s`)
      const timer = this.#clock.after(ms, () => reject(late))
      this.#mutex
        .run(async () => {
          this.#requireCurrent(session)
          await step()
          this.#requireCurrent(session)
        })
        .then(resolve, reject)
        .finally(() => timer.cancel())
    })
  }

  async #loop(): Promise<void> {
    while (!this.#ended) {
      await delay(this.#clock, this.#session === undefined ? POLL_MS : ROUND_INTERVAL_MS)
      if (await this.#mutex.run(() => this.#step())) continue
      await delay(this.#clock, ROUND_INTERVAL_MS)
    }
  }

  /** Returns false after a failure. */
  async #step(): Promise<boolean> {
    if (this.#ended || this.#state === 'sealed' || this.#state === 'failed') return true
    const fresh = this.#session === undefined
    if (fresh && (this.paused || !this.#connection.up)) return true
    const session = this.#session ?? this.#open()
    try {
      if (fresh) {
        await session.begin()
        this.#requireCurrent(session)
        this.#state = 'copying'
        this.#error = null
        // The totals only serve the report.
        session
          .count(() => this.#session !== session)
          .catch((error: unknown) => haltOnAssertion(this.#brick.self.env, error))
      }
      await session.round()
      this.#requireCurrent(session)
      this.#state = 'complete'
      if (this.#crawl !== undefined) this.#crawl.end ??= this.#clock.monotonic()
      return true
    } catch (error) {
      this.#fail(session, error)
      return false
    }
  }

  #open(): Session {
    const send = this.#connection.session()
    const checked: Send = async (name, args, data) => {
      for (this.#requireCurrent(session); this.paused; this.#requireCurrent(session)) {
        await delay(this.#clock, ROUND_INTERVAL_MS)
      }
      const result = await send(name, args, data)
      // An abandoned session must not move the cursor of its successor.
      this.#requireCurrent(session)
      return result
    }
    const brick = this.#brick
    const session = new Session({
      env: brick.self.env,
      tree: brick,
      timesLostAt: brick.custody.timesLostAt,
      feed: new ChangeFeed(this.#storage.journal, MOVE_CONSUMER),
      throttle: brick.throttle,
      send: checked,
      copy: async copy => {
        // In the first crawl. The mark of a damaged file is copied with it, and so is its repair.
        if (copy.throttle !== undefined && copy.change.from === 0)
          await this.#storage.hooks.of('features/bitrot-stub').verify(copy.gfid)
        brick.storeTimesOf(copy.gfid)
        return copyObject(brick, checked, copy)
      },
    })
    this.#session = session
    this.#crawl = { start: this.#clock.monotonic() }
    return session
  }

  #requireCurrent(session: Session): void {
    if (this.#session !== session) throw new SessionError(this.#error ?? 'the copy has restarted')
  }

  #fail(session: Session, error: unknown): void {
    haltOnAssertion(this.#brick.self.env, error)
    if (this.#session !== session) return
    const reason = (error as Error).message
    const { log } = this.#brick.self.env
    if (reason !== this.#error) log.warning('the brick move is interrupted', { reason })
    this.#abandon(error instanceof SessionError ? 'connecting' : 'failed', reason)
  }

  #abandon(state: MoveReport['state'], error: string | null): void {
    this.#state = state
    this.#error = error
    this.#session = undefined
    this.#storage.clients.unseal()
    this.#gate.open()
  }
}

function requireAllFiles({ omissions }: Session): void {
  const {
    count,
    files: [first],
  } = omissions.report()
  if (count === 0) return
  const example = first === undefined ? '' : `, such as ${first.path}: ${first.reason}`
  throw new Error(
    `${count} files are not copied in full${example}. A move that is started with force leaves them behind`,
  )
}
