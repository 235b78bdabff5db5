/**
 * Rounds: the work of one connection. A round replicates a portion of the journals, then a slice of
 * the comparison if one is running, and commits. The two never overlap, so a stale listing cannot
 * undo a change whose record has been consumed.
 */

import { createHash } from 'node:crypto'
import { assert, type Env, ROOT_GFID, STAGING_DIRECTORY } from '@ashlar/core'
import { timesShowChanges } from '@ashlar/formats'
import type { GfidVolume } from '../volume.ts'
import { Changes } from './changes.ts'
import { Failures, parseSubject, subjectText } from './failures.ts'
import type { Feed } from './feed.ts'
import type { Link } from './link.ts'
import { Mirror } from './mirror.ts'
import { Sealer, type Unsealed } from './sealer.ts'
import { decodeState, encodeState, NEW_STATE, type SessionState } from './state.ts'
import type { WorkerSettings } from './status.ts'

const SLICE_MS = 30_000
/** The ctimes come from the clients' clocks. */
const CLOCK_SKEW_S = 300
/** A staged object that the primary still has after so many complete rounds has no entry there. */
const STAGED_ROUNDS_MAX = 3
/** Between two comparisons that look for forgotten failures. */
const RECOMPARE_MS = 600_000

export interface RoundsDeps {
  readonly env: Env
  readonly volume: GfidVolume
  readonly feed: Feed
  readonly link: Link
  readonly unsealed: Unsealed
  readonly settings: () => WorkerSettings
}

export class Rounds {
  readonly failures: Failures
  readonly mirror: Mirror
  state: SessionState = { ...NEW_STATE }
  /** A round of this connection has reached the end of the journals. */
  caughtUp = false
  readonly #deps: RoundsDeps
  readonly #sealer: Sealer
  /** The checkpoint that only waits for one more round, which seals its files. */
  #sealingFor: string | undefined
  /** Why the stored state calls for a comparison. */
  #doubt: string | undefined
  #committed = ''
  #secondaryBricks = ''
  /** Complete rounds that have left staged objects; undefined if there are none. */
  #stagedRounds: number | undefined = 0
  #recompareAt = 0
  #hastenedFor: string | undefined
  #missing = 0

  constructor(deps: RoundsDeps) {
    this.#deps = deps
    this.failures = new Failures(deps.env.clock)
    const trustedBefore = (): number => this.state.trustedBefore
    this.#sealer = new Sealer({ ...deps, failures: this.failures }, deps.unsealed)
    const noteUnsealed = this.#sealer.note.bind(this.#sealer)
    this.mirror = new Mirror({ ...deps, failures: this.failures, trustedBefore, noteUnsealed })
  }

  /** A checkpoint is due, and no round has begun since. */
  get isAwaited(): boolean {
    return this.#dueCheckpoint() !== undefined && this.#dueCheckpoint() !== this.#hastenedFor
  }

  async open(): Promise<void> {
    const { link, feed, settings, unsealed } = this.#deps
    const { session, worker, primary, distrust } = settings()
    feed.interrupt()
    const { state, bricks, worm } = await link.call('hello', { worker })
    this.state = decodeState(state)
    this.#secondaryBricks = worm === undefined ? bricks : `${bricks} worm`
    this.#sealer.worm = worm
    if (worm === undefined) unsealed.files.clear()
    if (this.state.unsealed === null) this.#doubtEarlierRelease()
    else if (this.state.unsealed && unsealed.serial !== this.state.serial)
      this.#doubt = 'another worker has left unsealed files'
    if (this.state.session !== session) {
      const trustedBefore = distrust ? 0 : await this.#inheritedTrust()
      this.state = { ...NEW_STATE, session, primary, trustedBefore }
    }
    this.failures.overflowed = this.state.failures === null
    for (const subject of this.state.failures?.flatMap(text => parseSubject(text) ?? []) ?? [])
      this.failures.add(subject, 'an earlier attempt has failed')
  }

  /** Returns true if the next round can begin immediately. */
  async run(): Promise<boolean> {
    const { env, feed, volume } = this.#deps
    const { failures, mirror, state } = this
    const began = this.#deps.settings().snapshot?.time ?? env.clock.wall().sec
    const checkpoint = this.#dueCheckpoint()
    const awaited = this.isAwaited
    this.#hastenedFor = checkpoint
    const final = await this.#sealer.findFinal(began, this.#deps.settings().snapshot !== null)
    await feed.poll(true)
    if (awaited || feed.missing.length < this.#missing) failures.hasten()
    this.#missing = feed.missing.length
    this.#compareIfNeeded(began)
    if (state.comparison?.crawled === false) await this.#doubtTimes()

    const changes = new Changes()
    const mapper = await feed.read(changes)
    failures.retryIn(changes)
    await mapper.finish(volume, failures)
    // The mapping of shards may have added a file that has failed before.
    failures.retryIn(changes, false)
    let worked = !changes.isEmpty
    if (worked) await mirror.apply(changes, state.comparison !== null)
    else mirror.objects.beginPortion()
    failures.endRound()
    const drained = feed.isDrained
    const crawling = state.comparison?.crawled === false
    const sliced = crawling && drained
    if (sliced) await this.#compareSlice()
    worked ||= sliced
    if (worked || this.#stagedRounds !== undefined) await this.#purge(drained && !crawling)

    if (drained && final.length > 0) {
      mirror.objects.beginRound()
      const { updated } = mirror.objects
      await this.#sealer.seal(final, mirror.objects, began)
      // An update leaves the receiver's undo log in the staging directory.
      if (mirror.objects.updated > updated) await this.#purge(false)
    }

    this.caughtUp ||= drained
    const purged = (this.#stagedRounds ?? Number.POSITIVE_INFINITY) > STAGED_ROUNDS_MAX
    if (drained && !crawling && purged) state.comparison = null
    if (drained && state.comparison === null) this.#complete(began, checkpoint)
    await this.#commit(worked || changes.records > 0)
    // A comparison ends with the round after its crawl, and a staged object is purged after a few.
    const tidies = drained && failures.isEmpty && state.comparison !== null
    return feed.hasUnread || sliced || tidies
  }

  /**
   * Release 0.2.0 consumed records without replicating them: under `features.uss`, and for blocks
   * without a gfid2path xattr. A sharded file can therefore be stale although its attributes are equal.
   */
  #doubtEarlierRelease(): void {
    this.#doubt = 'an earlier release may have dropped changes'
    if (this.#deps.volume.graph.volfile.nodes.some(({ type }) => type === 'features/shard'))
      Object.assign(this.state, { trustedBefore: 0, checkpoint: null })
  }

  /** A secondary that was filled by an earlier session, or is the former primary, has the older files. */
  async #inheritedTrust(): Promise<number> {
    const { volume, settings } = this.#deps
    const { primary, secondary } = settings()
    using root = await volume.find(ROOT_GFID)
    const own = decodeState(root === undefined ? Buffer.alloc(0) : await volume.storedState(root))
    const [theirs, ours] = [this.state.primary === primary, own.primary === secondary]
    return Math.max(theirs ? this.state.trustedBefore : 0, ours ? own.trustedBefore : 0)
  }

  #dueCheckpoint(): string | undefined {
    const { checkpoint } = this.#deps.settings()
    if (checkpoint === null || checkpoint.id === this.state.checkpoint?.id) return undefined
    return checkpoint.time <= this.#deps.env.clock.wall().sec ? checkpoint.id : undefined
  }

  #compareIfNeeded(now: number): void {
    const { env, feed } = this.#deps
    const { state, failures } = this
    const source = this.#deps.settings().snapshot?.id ?? feed.bricks.join(' ')
    const both = `${source} ${this.#secondaryBricks}`
    const bricks = createHash('sha256').update(both).digest('hex').slice(0, 16)
    const { serials, newestSerial } = feed
    const forgotten =
      failures.overflowed && state.comparison === null && env.clock.monotonic() >= this.#recompareAt
    const reason =
      state.bricks === ''
        ? 'the session is new'
        : state.bricks !== bricks
          ? 'a volume has other bricks'
          : serials.includes(null)
            ? 'a journal has missed changes'
            : newestSerial > state.serial
              ? 'the secondary has gone back in time'
              : forgotten
                ? 'too many files have failed'
                : this.#doubt
    this.#doubt = undefined
    if (reason === undefined) return
    env.log.info('comparing the volumes', { reason })
    failures.overflowed = false
    this.#recompareAt = env.clock.monotonic() + RECOMPARE_MS
    state.bricks = bricks
    state.serial = Math.max(state.serial, newestSerial)
    const since = state.comparison?.since ?? state.syncedAt ?? now
    state.comparison = { after: null, crawled: false, since }
  }

  /** After a power failure of either volume, the comparison must read the data of every file. */
  async #doubtTimes(): Promise<void> {
    const { env, feed, link } = this.#deps
    const { state } = this
    const since = state.trustedBefore
    if (since === 0) return
    const secondary = await link.call('timesLostAt', undefined)
    if (timesShowChanges(since, secondary) && !(await feed.mayHideChanges(since))) return
    env.log.info('comparing the data of all files', { reason: 'a brick may have lost power' })
    state.trustedBefore = 0
    if (state.comparison !== null) state.comparison.after = null
  }

  async #compareSlice(): Promise<void> {
    const { clock } = this.#deps.env
    const { failures, state } = this
    const { comparison } = state
    assert(comparison !== null && !this.#deps.feed.hasUnread, 'a crawl overtakes the journals')
    // Until this commit, a new cursor restarts the comparison.
    await this.#commit(true)
    const [endsAt, disconnects] = [clock.monotonic() + SLICE_MS, failures.disconnects]
    const stopped = (): boolean => clock.monotonic() >= endsAt || failures.disconnects > disconnects
    const after = await this.mirror.compare(comparison.after, stopped)
    state.comparison = { ...comparison, after: after ?? null, crawled: after === undefined }
  }

  /** The staging directory changes the root's times, so the root comes last. */
  async #purge(drained: boolean): Promise<void> {
    const { failures, mirror } = this
    assert(!drained || this.state.comparison?.crawled !== false, 'staged objects age in a crawl')
    const complete = drained && failures.isEmpty
    const rounds = (this.#stagedRounds ?? 0) + Number(complete)
    const purge = (): Promise<boolean> => mirror.purge(complete && rounds > STAGED_ROUNDS_MAX)
    const empty = await failures.attempt({ gfid: ROOT_GFID, name: STAGING_DIRECTORY }, purge)
    this.#stagedRounds = empty === true ? undefined : rounds
    await mirror.objects.sync(ROOT_GFID, 'attributes')
  }

  #complete(began: number, checkpoint: string | undefined): void {
    const { state } = this
    assert(state.comparison === null && !this.#deps.feed.hasUnread, 'an unfinished round completes')
    state.syncedAt = began
    if (!this.failures.isEmpty) return
    state.trustedBefore = began - CLOCK_SKEW_S
    if (checkpoint === undefined) return
    if (this.#deps.unsealed.files.size > 0 && this.#sealingFor !== checkpoint) {
      this.#sealingFor = checkpoint
      this.#hastenedFor = undefined
      return
    }
    state.checkpoint = { id: checkpoint, completedAt: this.#deps.env.clock.wall().sec }
  }

  /** An idle round that changes only the times is not stored. */
  async #commit(changed: boolean): Promise<void> {
    const { link, feed, unsealed } = this.#deps
    const { state, failures } = this
    state.unsealed = unsealed.files.size > 0
    state.failures = failures.overflowed ? null : failures.items.map(subjectText)
    const essence = JSON.stringify({
      ...state,
      serial: 0,
      syncedAt: state.syncedAt === null,
      trustedBefore: 0,
    })
    if (!changed && essence === this.#committed) return feed.settle()
    state.serial += 1
    await link.call('commit', encodeState(state))
    this.#committed = essence
    unsealed.serial = state.serial
    await feed.advance(state.serial)
  }
}
