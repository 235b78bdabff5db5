/**
 * Liveness: the brick's side of the liveness program. It answers probes, and fences a silent client whose
 * locks block another. It counts ticks instead of time, so that a stall of this process fences no client.
 */

import {
  type Dropout,
  type Gfid,
  LockCommand,
  LockType,
  type Timer,
  type XlatorSelf,
} from '@ashlar/core'
import type { IncomingCall } from '@ashlar/transport'
import {
  type AnyProcedure,
  type CompoundStep,
  type Credential,
  fopProgram,
  livenessCallbacks,
  livenessProgram,
  type Probe,
  type Pulse,
} from '@ashlar/wire'
import type { Hooks, LockWaiter } from '../../hooks.ts'
import type { DiskControl } from '../../storage/posix/disk/control.ts'
import { onlyReads } from '../read-only-client.ts'
import type { Session } from '../session.ts'
import { Dropouts } from './dropouts.ts'
import { RecentHeals } from './recent-heals.ts'

const P = fopProgram.procedures
const L = livenessProgram.procedures
const TICK_MS = 250
/** A lock holder that has been quiet for so long is asked for a probe. */
const QUIET_MS = 500
/** A client that has asked for a test write within this time is waiting for a fop. */
const WAITING_MS = 1000
/**
 * Only a client that has requested a lock within this time is asked to confirm heals. A confirmation only
 * ever relaxes `mayBeLate`, so a client that is not asked loses a round trip, and no protection.
 */
const CHANGING_MS = 5000
/** How long a brick that stops waits for its clients' RELEASE. */
const STOPPING_MS_MAX = 2000
const LOCKS: ReadonlySet<unknown> = new Set([P.INODELK, P.FINODELK, P.ENTRYLK, P.FENTRYLK])
const COUNTERS: ReadonlySet<unknown> = new Set([P.XATTROP, P.FXATTROP])
const HEAL_STEPS: ReadonlySet<unknown> = new Set([P.INODELK, P.FINODELK, ...COUNTERS])

interface Watched {
  /** The connection's count of reads at the last tick. */
  activity: number
  silentMs: number
  /** A PULSE has not been answered yet. */
  asked: boolean
  /** When it last requested an internal lock (monotonic). */
  lockedAt: number
}

export class Liveness {
  readonly dropouts: Dropouts
  readonly heals: RecentHeals
  readonly #self: Pick<XlatorSelf, 'env' | 'clientFenced'>
  readonly #hooks: Hooks
  /** Undefined for a snapshot, which is never written. */
  readonly #disk: DiskControl | undefined
  readonly #watched = new Map<Session, Watched>()
  /** The clients that have not answered STOPPING, and the end of the wait for them. */
  #stopping: { readonly sessions: Set<Session>; readonly done: () => void } | undefined
  #timer: Timer | undefined
  #clientWaitedAt = Number.NEGATIVE_INFINITY

  constructor(
    self: Pick<XlatorSelf, 'env' | 'clientFenced'>,
    hooks: Hooks,
    disk: DiskControl | undefined,
  ) {
    this.#self = self
    this.#hooks = hooks
    this.#disk = disk
    this.heals = new RecentHeals(self.env)
    this.dropouts = new Dropouts(self.env.clock)
  }

  handle(call: IncomingCall, session: Session): void {
    if (call.row === L.RESUME) {
      session.whenIdle(() => {
        session.fenced = false
        call.reply(this.#pulse())
      })
      return
    }
    if (call.row === L.RELEASE) this.#released(session)
    else if (call.row !== L.DROPPED) this.#probed(session, call.args as Probe)
    else if (!session.readOnly) this.dropouts.add(call.args as Dropout)
    call.reply(this.#pulse())
  }

  /** Call when data has arrived from any client. */
  wake(): void {
    if (this.#timer === undefined && this.#watched.size > 0)
      this.#timer = this.#self.env.clock.after(TICK_MS, () => this.#tick())
  }

  /** A request is about to wait for the session's lock. It visits each brick in turn, so no tick may delay it. */
  contended(session: Session): void {
    if (!this.#isSilent(session)) return
    queueMicrotask(() => {
      const waiter = this.#hooks.of('features/locks').holders().get(session.client)
      if (this.#isSilent(session) && this.#isUrgent(waiter)) this.#fence(session)
    })
  }

  forget(session: Session): void {
    this.#watched.delete(session)
    this.#released(session)
  }

  /** Resolves when the clients have finished the changes that could not do without this brick. */
  async announceStop(): Promise<void> {
    const sessions = new Set(this.#watched.keys())
    if (sessions.size === 0) return
    let timer: Timer | undefined
    await new Promise<void>(done => {
      this.#stopping = { sessions, done }
      timer = this.#self.env.clock.after(STOPPING_MS_MAX, done)
      for (const { connection } of sessions)
        connection.callback(livenessCallbacks.STOPPING, undefined)
    })
    timer?.cancel()
  }

  /** Call before a fop, or a step of a compound, runs. */
  running(session: Session, row: AnyProcedure, args: unknown, credential: Credential): void {
    if (LOCKS.has(row)) this.#noteLock(session)
    if (HEAL_STEPS.has(row) && session.isHealing(credential))
      this.heals.note(session.inward((args as { gfid: Gfid }).gfid), session.client)
  }

  /**
   * True if a step is a lock that must fail with EAGAIN, because the change behind it could undo a heal.
   * A client that is still there takes that for contention: it locks first, and repeats the change.
   */
  mayBeLate(session: Session, steps: readonly CompoundStep[], at: number): boolean {
    const { row, args } = steps[at] as CompoundStep
    if (row !== P.INODELK || session.failoverMs === 0) return false
    const { gfid, command, type } = args as { gfid: Gfid; command: number; type: number }
    const isLate =
      command === LockCommand.SETLK &&
      type !== LockType.UNLCK &&
      this.heals.healedSince(session.healSerial, session.inward(gfid), session.client) &&
      steps
        .slice(at + 1)
        .some(step => !COUNTERS.has(step.row) && !onlyReads(step.row, step.args as object))
    if (isLate) this.#noteLock(session)
    return isLate
  }

  #noteLock(session: Session): void {
    const watched = this.#watched.get(session)
    if (watched !== undefined) watched.lockedAt = this.#self.env.clock.monotonic()
  }

  #released(session: Session): void {
    this.#stopping?.sessions.delete(session)
    if (this.#stopping?.sessions.size === 0) this.#stopping.done()
  }

  #probed(session: Session, { timeoutMs, testsDisk, healSerial }: Probe): void {
    session.failoverMs = timeoutMs
    session.healSerial = Math.max(session.healSerial, healSerial)
    const lockedAt = this.#watched.get(session)?.lockedAt ?? Number.NEGATIVE_INFINITY
    if (timeoutMs === 0) this.#watched.delete(session)
    else this.#watched.set(session, { activity: -1, silentMs: 0, asked: false, lockedAt })
    if (testsDisk === 0) return
    this.#disk?.test()
    if (!session.isHealer) this.#clientWaitedAt = this.#self.env.clock.monotonic()
  }

  #pulse(): Pulse {
    const stalledMs = Math.min(Math.round(this.#disk?.stalledMs() ?? 0), 2 ** 31)
    return { stalledMs, healSerial: this.heals.publish() }
  }

  #tick(): void {
    this.#timer = undefined
    const holders = this.#hooks.of('features/locks').holders()
    const pulse = this.#pulse()
    const now = this.#self.env.clock.monotonic()
    let busy = false
    for (const [session, watched] of this.#watched) {
      const { connection } = session
      const { activity, unfinished } = connection.rpc
      const heard = activity !== watched.activity
      const waiter = holders.get(session.client)
      // The client's probe is queued behind its calls, so it could take this brick for silent.
      const behind = connection.saturated || (heard && unfinished > 0)
      watched.activity = activity
      watched.silentMs = heard || behind || waiter === undefined ? 0 : watched.silentMs + TICK_MS
      if (connection.saturated) this.#disk?.test()
      const isChanging = now - watched.lockedAt < CHANGING_MS
      const asks =
        watched.silentMs >= QUIET_MS || (isChanging && session.healSerial < pulse.healSerial)
      if (behind || (asks && !watched.asked)) {
        watched.asked = true
        connection.callback(livenessCallbacks.PULSE, pulse)
      }
      if (this.#isSilent(session) && this.#isUrgent(waiter)) this.#fence(session)
      busy ||= heard || behind || waiter !== undefined
    }
    if (busy) this.wake()
  }

  #isSilent(session: Session): boolean {
    const watched = this.#watched.get(session)
    if (session.fenced || watched?.activity !== session.connection.rpc.activity) return false
    return watched.silentMs >= Math.max(session.failoverMs, 2 * QUIET_MS)
  }

  /** A heal alone can wait. But a client may be waiting on another brick, for a lock that the heal holds there. */
  #isUrgent(waiter: LockWaiter | undefined): boolean {
    const clientWaits = this.#self.env.clock.monotonic() - this.#clientWaitedAt < WAITING_MS
    return waiter === 'client' || (waiter === 'background' && clientWaits)
  }

  #fence(session: Session): void {
    const { client } = session
    this.#self.env.log.warning('a silent client blocks another, and loses its internal locks', {
      client,
    })
    session.fence()
    session.connection.callback(livenessCallbacks.FENCED, undefined)
    // A change that is still running must not land after one of the next lock holder.
    session.whenIdle(() => this.#self.clientFenced(client))
  }
}
