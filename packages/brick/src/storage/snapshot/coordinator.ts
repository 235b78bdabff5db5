/** Takes one snapshot on all bricks of a volume, at one point in time. It runs in glusterd. */

import { Backoff, type Clock, delay } from '@ashlar/core'
import {
  DRAIN_MS_MAX,
  HOLD_MS_MAX,
  type SnapshotMethod,
  type SnapshotPhase,
  type SnapshotReport,
  type SnapshotRequest,
} from './protocol.ts'

const POLL_MS_MIN = 5
const POLL_MS_MAX = 100
/** A brick that does not reply in time drops out. While writers are held, it must do so early. */
const REPLY_MS_MAX = 30_000
const DRAIN_REPLY_MS_MAX = DRAIN_MS_MAX + 750
/** The part of HOLD_MS_MAX that is left for the release. */
const RELEASE_MS = 500
const ATTEMPTS_MAX = 20
/** From this attempt on, only a quorum of each set must agree on a renamed directory. */
const STRICT_ATTEMPTS = 8
/** Each of these has stalled the writers for DRAIN_MS_MAX. */
const UNDRAINED_MAX = 3
/** Drains of one attempt. A lock can get its first change between the drain and the hold. */
const DRAINS_MAX = 4
const RETRY_MS = 20
/** A client or a self-heal daemon reconnects to a restarted brick, and compares it with its set, within this time. */
const CATCH_UP_MS_MAX = 10_000

export interface SnapshotBrick {
  /** The name by which the changelogs of its set know it. */
  readonly id?: string
  /** For error messages. */
  readonly name: string
  /** The index of its replica or disperse set. Without redundancy, each brick is a set. */
  readonly set: number
  call(request: SnapshotRequest): Promise<SnapshotReport>
}

export interface SnapshotPlan<B extends SnapshotBrick> {
  readonly clock: Clock
  readonly id: string
  readonly volumeId: string
  readonly recycle?: boolean
  /** True for a dispersed volume. */
  readonly drain: boolean
  /** All bricks of the volume. One that is down rejects its calls. */
  readonly bricks: readonly B[]
  /** Whether these bricks of the set are enough. */
  hasQuorum(set: number, members: readonly B[]): boolean
  /** Called after each poll, with the reports of the bricks that still take part. */
  onProgress?(reports: ReadonlyMap<B, SnapshotReport>): void
  readonly signal?: AbortSignal
}

export interface SnapshotOutcome<B extends SnapshotBrick> {
  /** The bricks that have the complete snapshot. */
  readonly taken: ReadonlyMap<B, SnapshotMethod>
  /** The other bricks, each with the cause. */
  readonly dropped: ReadonlyMap<B, string>
  /** The longest time for which writers were held. */
  readonly pauseMs: number
  /** Wall time of the cut, in milliseconds since 1970. */
  readonly cutAt: number
}

/** Prepares, cuts, and waits until the snapshot is complete. After a failure it aborts on all bricks. */
export function takeSnapshot<B extends SnapshotBrick>(
  plan: SnapshotPlan<B>,
): Promise<SnapshotOutcome<B>> {
  return new Coordinator(plan).run()
}

type Request = Omit<SnapshotRequest, 'id'>

class Coordinator<B extends SnapshotBrick> {
  readonly #plan: SnapshotPlan<B>
  readonly #sets: ReadonlySet<number>
  /** The last report of each brick that takes part. */
  readonly #reports = new Map<B, SnapshotReport>()
  readonly #dropped = new Map<B, string>()
  /** The bricks that may have been stale at the cut, unless their partners' changelogs say otherwise. */
  readonly #dependent = new Set<B>()
  #pauseMs = 0
  #undrained = 0
  #releaseBy = 0

  constructor(plan: SnapshotPlan<B>) {
    this.#plan = plan
    this.#sets = new Set(plan.bricks.map(({ set }) => set))
  }

  get #members(): B[] {
    return this.#plan.bricks.filter(brick => !this.#dropped.has(brick))
  }

  get #msLeft(): number {
    return this.#releaseBy - this.#plan.clock.monotonic()
  }

  async run(): Promise<SnapshotOutcome<B>> {
    const { volumeId, recycle = false } = this.#plan
    try {
      await this.#send({ action: 'prepare', volumeId, recycle }, ['preparing', 'ready'])
      await this.#poll('preparing', 'ready')
      await this.#settleBehind()
      const cutAt = await this.#cut()
      await this.#poll('finishing', 'done')
      const taken = new Map<B, SnapshotMethod>()
      for (const [brick, { method }] of this.#reports) taken.set(brick, method ?? 'copy')
      return { taken, dropped: this.#dropped, pauseMs: Math.round(this.#pauseMs), cutAt }
    } catch (error) {
      await Promise.all(this.#members.map(brick => this.#abort(brick)))
      throw error
    }
  }

  async #poll(working: SnapshotPhase, wanted: SnapshotPhase): Promise<void> {
    const { clock, signal } = this.#plan
    for (const backoff = new Backoff(POLL_MS_MIN, POLL_MS_MAX); ;) {
      this.#plan.onProgress?.(this.#reports)
      if (signal?.aborted === true) throw new Error('the snapshot was cancelled')
      if ([...this.#reports.values()].every(({ phase }) => phase === wanted)) return
      await delay(clock, backoff.next(), signal)
      await this.#send({ action: 'report' }, [working, wanted])
    }
  }

  /** A snapshot would keep the losses of a brick that is behind, without the blame that makes readers avoid it. */
  async #settleBehind(): Promise<void> {
    const { clock, signal } = this.#plan
    const deadline = clock.monotonic() + CATCH_UP_MS_MAX
    const isUncompared = (brick: B): boolean => {
      const { behind = false, comparedWith = [] } = this.#reports.get(brick) ?? {}
      return behind && this.#othersOf(brick).some(({ id = '' }) => !comparedWith.includes(id))
    }
    while (this.#members.some(isUncompared) && clock.monotonic() < deadline) {
      await delay(clock, POLL_MS_MAX, signal)
      await this.#send({ action: 'report' }, ['ready'])
      await this.#poll('preparing', 'ready')
    }
    for (const brick of this.#members.filter(isUncompared)) {
      const cause = 'it has not caught up since its power failure'
      const witnesses = this.#othersOf(brick).filter(each => !isUncompared(each))
      if (witnesses.length > 0 && this.#plan.hasQuorum(brick.set, witnesses))
        this.#drop(brick, cause)
      else if (this.#reports.get(brick)?.comparedWith !== undefined && isUncompared(brick))
        throw new Error(`too few bricks took part. ${brick.name}: ${cause}`)
    }
  }

  /** The other bricks of its set that take part. */
  #othersOf(brick: B): B[] {
    return this.#members.filter(each => each.set === brick.set && each !== brick)
  }

  /** Returns the wall time of the cut. */
  async #cut(): Promise<number> {
    const { clock } = this.#plan
    for (let attempt = 1; ; attempt++) {
      const start = clock.monotonic()
      this.#releaseBy = start + HOLD_MS_MAX - RELEASE_MS
      const obstacle = await this.#hold(start, attempt)
      const { sec, nsec } = clock.wall()
      if (obstacle === undefined) await this.#send({ action: 'cut' }, ['cut'], this.#msLeft)
      await this.#send({ action: 'release' }, obstacle ? ['ready'] : ['finishing', 'done'])
      this.#pauseMs = Math.max(this.#pauseMs, clock.monotonic() - start)
      if (obstacle === undefined) return sec * 1000 + Math.floor(nsec / 1e6)
      if (attempt === ATTEMPTS_MAX || this.#undrained === UNDRAINED_MAX)
        throw new Error(`no consistent state was found in ${attempt} attempts: ${obstacle}`)
      // The wait varies, so that the attempts do not keep step with a writer's loop.
      await delay(clock, RETRY_MS + attempt * 7)
    }
  }

  /** Holds all bricks. Returns why their state cannot be cut, if it cannot. */
  async #hold(start: number, attempt: number): Promise<string | undefined> {
    const { clock, drain } = this.#plan
    for (let drains = 1; ; drains++) {
      if (drain) {
        await this.#send({ action: 'drain' }, ['draining'], DRAIN_REPLY_MS_MAX)
        const stuck = this.#lockObstacle()
        if (stuck !== undefined) return ((this.#undrained += 1), stuck)
      }
      await this.#send({ action: 'hold' }, ['held'], this.#msLeft / 2)
      const locked = this.#lockObstacle()
      if (locked === undefined) return this.#renameObstacle(attempt)
      if (drains === DRAINS_MAX || clock.monotonic() - start > DRAIN_MS_MAX / 2) return locked
    }
  }

  #lockObstacle(): string | undefined {
    const [brick] = [...this.#reports].find(([, { locked }]) => locked === true) ?? []
    return brick && `a client does not release its lock on ${brick.name}`
  }

  /** Distribute renames a directory on each subvolume in turn. */
  async #renameObstacle(attempt: number): Promise<string | undefined> {
    const all = (): Readonly<Record<string, string>>[] =>
      [...this.#reports.values()].map(({ renamed = {} }) => renamed)
    const directories = [...new Set(all().flatMap(renamed => Object.keys(renamed)))]
    if (all().some(renamed => Object.keys(renamed).length < directories.length))
      await this.#send({ action: 'hold', directories }, ['held'], this.#msLeft / 2)
    const differs = directories.find(gfid => !this.#agreeOn(gfid, attempt <= STRICT_ATTEMPTS))
    return differs && `the directory with the gfid ${differs} is being renamed`
  }

  /** A replica that has missed a rename disagrees until it is healed. */
  #agreeOn(gfid: string, strictly: boolean): boolean {
    const entryOn = (brick: B): string | undefined => this.#reports.get(brick)?.renamed?.[gfid]
    const entries = new Set(this.#members.flatMap(brick => entryOn(brick) ?? []))
    if (entries.size <= 1 || strictly) return entries.size <= 1
    return [...entries].some(entry => {
      const agreeing = this.#members.filter(brick => (entryOn(brick) ?? entry) === entry)
      return this.#setWithoutQuorum(agreeing) === undefined
    })
  }

  #setWithoutQuorum(bricks: readonly B[]): number | undefined {
    return [...this.#sets].find(set => {
      const members = bricks.filter(brick => brick.set === set)
      return members.length === 0 || !this.#plan.hasQuorum(set, members)
    })
  }

  /** Drops the bricks that do not reach one of `phases`. Throws if a set loses its quorum. */
  async #send(request: Request, phases: SnapshotPhase[], ms = REPLY_MS_MAX): Promise<void> {
    await Promise.all(
      this.#members.map(async brick => {
        try {
          const report = await this.#call(brick, request, ms)
          const { phase, error } = report
          if (report.needsPartner === true) this.#dependent.add(brick)
          else if (report.needsPartner === false) this.#dependent.delete(brick)
          if (phases.includes(phase)) return void this.#reports.set(brick, report)
          throw new Error(error ?? (phase === 'unknown' ? 'it has restarted' : `it is ${phase}`))
        } catch (error) {
          this.#drop(brick, (error as Error).message)
        }
      }),
    )
    for (const brick of this.#members)
      if (this.#dependent.has(brick) && this.#othersOf(brick).length === 0)
        this.#drop(brick, 'it may be stale, and waits for its partner')
    const set = this.#setWithoutQuorum(this.#members)
    if (set === undefined) return
    const causes = [...this.#dropped].filter(([brick]) => brick.set === set)
    const text = causes.map(([{ name }, cause]) => `${name}: ${cause}`).join('; ')
    throw new Error(
      text === '' ? 'a set of bricks has no quorum' : `too few bricks took part. ${text}`,
    )
  }

  #drop(brick: B, cause: string): void {
    this.#reports.delete(brick)
    this.#dropped.set(brick, cause)
    void this.#abort(brick)
  }

  /** A brick that cannot be reached discards its incomplete tree by itself. */
  async #abort(brick: B): Promise<void> {
    await this.#call(brick, { action: 'abort' }, REPLY_MS_MAX).catch(() => undefined)
  }

  #call(brick: B, request: Request, ms: number): Promise<SnapshotReport> {
    const { clock, id } = this.#plan
    return new Promise((resolve, reject) => {
      const late = (): void =>
        reject(new Error(`no reply to "${request.action}" within ${Math.round(ms)} ms`))
      const timer = clock.after(Math.max(0, ms), late)
      const calling = async (): Promise<SnapshotReport> => brick.call({ ...request, id })
      calling()
        .then(resolve, reject)
        .finally(() => timer.cancel())
    })
  }
}
