/**
 * Pair: follows the partner's reports, copies its heal index, and keeps the solo record. rules.ts
 * makes the decisions, and README.md has the design.
 */

import { gfidText, Mutex, onBug, ROOT_CTX, type Timer, type XlatorSelf } from '@ashlar/core'
import {
  type PairBlame,
  pairBlameCall,
  pairIndexCall,
  type PairReport,
  pairReportCall,
} from '@ashlar/formats'
import type { Service } from '../../../hooks.ts'
import type { SoloRecord } from '../../../services.ts'
import type { PairBlames } from './blames.ts'
import { PartnerLink } from './link.ts'
import {
  dueCopy,
  forwardsBlame,
  initialState,
  nextState,
  type PairEvent,
  type PairState,
  reportOf,
  serviceOf,
} from './rules.ts'

/** The partner counts as dead after `network.ping-timeout`, and at the latest after this time. */
const TIMEOUT_SECONDS_MAX = 42
/** Shares of that timeout: the time between two polls, and the shortest pause that counts. */
const POLL_SHARE = 1 / 8
const PAUSE_SHARE = 3 / 4

export interface PairDeps {
  readonly self: Pick<XlatorSelf, 'env' | 'graph' | 'name' | 'texts'>
  readonly blames: PairBlames
  readonly record: SoloRecord
  /** `network.ping-timeout`. */
  readonly timeoutSeconds: () => number
  /** The brick has lost power, and its partner's blame is not complete until a client has compared them. */
  readonly isBehind: () => boolean
  readonly serviceChanged: () => void
}

export interface PairStatus {
  readonly service: Service
  /** The time since the service last changed. */
  readonly sinceMs: number
  /** The brick is reading its partner's heal index. */
  readonly isCopying: boolean
}

export class Pair {
  readonly #deps: PairDeps
  readonly #link: PartnerLink
  readonly #recording = new Mutex()
  #state: PairState
  #timer: Timer | undefined
  #ranAt: number
  #ranInSecond: number
  #serviceAt: number
  /** The record is known to be on the disk. */
  #hasRecord: boolean
  #isCopying = false
  /** Counts the forwarded blames that the disk has refused. */
  #unmarked = 0
  /** The state for which the last copy began. An incomplete copy is repeated only at the next poll. */
  #attempted: string | undefined
  #isPolling = false
  #pollsAgain = false
  #hasChanged = true
  #isStopping = false
  #isStopped = false

  /** `wasServing`: the brick has got its partner while it was running, and so has every change. */
  constructor(deps: PairDeps, wasServing: boolean) {
    this.#deps = deps
    this.#hasRecord = deps.record.exists
    this.#state = initialState(this.#newEpoch(), this.#hasRecord || wasServing, this.#hasRecord)
    this.#ranAt = this.#serviceAt = deps.self.env.clock.monotonic()
    this.#ranInSecond = deps.self.env.clock.wall().sec
    this.#link = new PartnerLink(deps.self, this.#timeoutSeconds, {
      up: () => this.poll(),
      down: () =>
        this.#apply({
          kind: 'disconnected',
          epoch: this.#newEpoch(),
          isStopping: this.#isStopping,
        }),
    })
    this.#schedulePoll()
  }

  get service(): Service {
    return serviceOf(this.#state)
  }

  get reachesPartner(): boolean {
    return this.#link.isUp
  }

  get report(): PairReport {
    return reportOf(this.#state)
  }

  get status(): PairStatus {
    const sinceMs = this.#deps.self.env.clock.monotonic() - this.#serviceAt
    return { service: this.service, sinceMs, isCopying: this.#isCopying }
  }

  /**
   * Call before each request: those that have queued during a pause run before any timer. Only the
   * wall clock counts the time for which a machine was suspended.
   */
  checkPause(): void {
    const { clock } = this.#deps.self.env
    const [now, second] = [clock.monotonic(), clock.wall().sec]
    const seconds = Math.max((now - this.#ranAt) / 1000, second - this.#ranInSecond - 1)
    this.#ranAt = now
    this.#ranInSecond = second
    if (seconds > this.#timeoutSeconds * PAUSE_SHARE) this.standDown()
  }

  /** The partner may take this brick for dead. */
  standDown(): void {
    this.#apply({ kind: 'paused', epoch: this.#newEpoch() })
  }

  /** Fetches the partner's report now. */
  poll(): void {
    if (!this.#link.isUp) return this.#link.retryNow()
    this.#pollsAgain = true
    if (!this.#isPolling) this.#inBackground(this.#poll())
  }

  /** Call after a client's blame of the partner is stored. Returns false if it must be withdrawn. */
  async forward(blame: PairBlame): Promise<boolean> {
    if (forwardsBlame(this.#state)) {
      const reply = await pairBlameCall.send(this.#link.brick, ROOT_CTX, blame)
      if (reply.ok) return !reply.result.isDisputed
    }
    // A partner that returns reads this blame from the index.
    const { isAlone, partner } = this.#state
    return isAlone || partner === 'unpaired'
  }

  /** Stores a blame that the partner has forwarded. Returns false if this brick disputes it. */
  async receive(blame: PairBlame): Promise<boolean> {
    const result = await this.#deps.blames.mark(blame, 'new')
    if (result === 'failed') {
      this.#unmarked += 1
      this.#apply({ kind: 'unmarked' })
    }
    return result !== 'disputed'
  }

  /** Call when a client has compared this brick with its partner. */
  caughtUp(): void {
    this.#attempted = undefined
    this.#copyIfDue()
  }

  /** Does nothing while the partner replies. Resolves when the brick has tried to store its solo record. */
  serveAlone(): Promise<void> {
    if (this.#state.partner === undefined) this.#apply({ kind: 'forced' })
    return this.#recording.idle()
  }

  reconfigure(): void {
    this.checkPause()
    this.#link.reconfigure(this.#timeoutSeconds)
    this.#schedulePoll()
  }

  /** Call before the brick closes its port. */
  beginStop(): void {
    this.#isStopping = true
  }

  /** Resolves when the solo record is no longer being changed. */
  stop(): Promise<void> {
    this.#isStopped = true
    this.#timer?.cancel()
    this.#link.stop()
    return this.#recording.idle()
  }

  #apply(event: PairEvent): void {
    if (this.#isStopped) return
    this.checkPause()
    const [service, report] = [this.service, JSON.stringify(this.report)]
    const wasAlone = this.#state.isAlone
    this.#state = nextState(this.#state, event)
    if (event.kind === 'disconnected' || wasAlone !== this.#state.isAlone) this.#updateRecord()
    if (service !== this.service) {
      this.#serviceAt = this.#ranAt
      this.#deps.serviceChanged()
    }
    if (service !== this.service || wasAlone !== this.#state.isAlone) this.#logChange()
    if (report !== JSON.stringify(this.report)) {
      this.#hasChanged = true
      if (this.#link.isUp) this.poll()
    }
    this.#copyIfDue()
  }

  #logChange(): void {
    const { log } = this.#deps.self.env
    if (this.#state.isAlone) log.warning('the brick serves without its partner')
    else if (this.service === 'waiting') log.warning('the brick may be stale, and admits no client')
    else log.info('the brick serves with its partner', { service: this.service })
  }

  #schedulePoll(): void {
    this.#timer?.cancel()
    this.#timer = this.#deps.self.env.clock.after(1000 * this.#timeoutSeconds * POLL_SHARE, () => {
      this.checkPause()
      this.#schedulePoll()
      if (!this.#deps.isBehind()) this.#attempted = undefined
      this.#updateRecord()
      if (this.#link.isUp) this.poll()
    })
  }

  async #poll(): Promise<void> {
    this.#isPolling = true
    while (this.#pollsAgain && this.#link.isUp && !this.#isStopped) {
      const { epoch } = this.#state
      const request = { hasChanged: this.#hasChanged }
      this.#pollsAgain = this.#hasChanged = false
      const reply = this.#link.knowsPairs
        ? await pairReportCall.send(this.#link.brick, ROOT_CTX, request)
        : ({ ok: true, result: null } as const)
      this.checkPause()
      if (reply.ok && epoch === this.#state.epoch)
        this.#apply({ kind: 'reported', partner: reply.result ?? 'unpaired' })
    }
    this.#isPolling = false
  }

  #copyIfDue(): void {
    const from = dueCopy(this.#state)
    const attempt = `${this.#state.epoch} ${from}`
    if (from === undefined || this.#isCopying || this.#isStopped || this.#attempted === attempt)
      return
    this.#attempted = attempt
    this.#inBackground(this.#copy(from))
  }

  async #copy(from: string): Promise<void> {
    const [{ epoch }, unmarked] = [this.#state, this.#unmarked]
    const isVoid = (): boolean => epoch !== this.#state.epoch || this.#isStopped
    let [isComplete, isLast] = [!this.#deps.isBehind(), false]
    this.#isCopying = true
    for (let isFirst = true; !isLast && !isVoid(); isFirst = false) {
      const reply = await pairIndexCall.send(this.#link.brick, ROOT_CTX, { isFirst })
      if (!reply.ok || isVoid()) break
      const isStored = await this.#deps.blames.markEarlier(reply.result.blames)
      isComplete &&= isStored && reply.result.isComplete
      isLast = reply.result.isLast
    }
    this.#isCopying = false
    this.checkPause()
    isComplete &&= unmarked === this.#unmarked
    if (isLast && !isVoid()) this.#apply({ kind: 'copied', from, isComplete })
    else this.#copyIfDue()
  }

  /** A failure is repeated at the next poll. */
  #updateRecord(): void {
    const { record } = this.#deps
    const update = async (): Promise<void> => {
      const { isAlone, isRecorded } = this.#state
      if (isAlone && !this.#hasRecord) {
        this.#apply({ kind: 'recorded', isRecorded: true })
        this.#hasRecord = await record.write()
      } else if (!isAlone && isRecorded) {
        this.#hasRecord = false
        if (record.remove()) this.#apply({ kind: 'recorded', isRecorded: false })
      }
    }
    this.#inBackground(this.#recording.run(update))
  }

  get #timeoutSeconds(): number {
    return Math.min(this.#deps.timeoutSeconds() || TIMEOUT_SECONDS_MAX, TIMEOUT_SECONDS_MAX)
  }

  #newEpoch(): string {
    return gfidText(this.#deps.self.env.random.uuid())
  }

  #inBackground(work: Promise<void>): void {
    work.catch(onBug(this.#deps.self.env, 'following the partner'))
  }
}
