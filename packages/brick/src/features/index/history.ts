/**
 * History: the gfids that clients have changed on this brick lately. Another brick of the set that
 * loses power can have lost these changes, and no others.
 *
 * That brick may stay down for days. The history therefore ages only while changes arrive. Each
 * change that misses a brick blames it, and the first blame holds the history until all is healed.
 */

import { type Env, errnoText, type Gfid, GFID_BYTES, gfidToBytes } from '@ashlar/core'
import { isPeerName, PEERS_MAX } from '@ashlar/formats'
import type { HistoryDirectory } from './history-directory.ts'

/** XFS commits its log after 30 s, and a client needs up to two ping timeouts to blame a brick. */
export const HISTORY_KEPT_MS = 120_000
/** A longer pause between two changes ages the history by this much only. */
const PAUSE_MS_MAX = 5000
const SEGMENT_MS = 15_000
const SEGMENT_GFIDS = 4096
/** Up to 128 MiB. Further ones are kept, with a warning: only the disk limits them, like the heal index. */
const SEGMENTS_USUAL = 2048

/** Prefixes of empty files: a segment that is held, and a brick that is absent. */
const HELD = 'held.'
const ABSENT = 'absent.'
const EMPTY = Buffer.alloc(0)

interface Segment {
  readonly number: number
  /** The history's age at the segment's first and last change. */
  readonly began: number
  ended: number
  held: boolean
  /** Kept while the segment grows, and afterwards if its file is incomplete. */
  gfids: Set<Gfid> | undefined
  complete: boolean
}

export interface HistoryPage {
  readonly segment: number
  readonly newest: number
  readonly gfids: Buffer
}

export class History {
  readonly #env: Env
  readonly #medium: HistoryDirectory
  readonly #isHealed: () => boolean
  #segments: Segment[]
  #current: Segment | undefined
  /** The gfids of the current segment that its file lacks. */
  readonly #unwritten = new Set<Gfid>()
  /** The history's age when each absent brick last missed something. */
  readonly #absent = new Map<string, number>()
  /** Held segments that may not be on the disk. */
  #unsynced = new Set<Segment>()
  #age = 0
  #changedAt: number

  /** `isHealed`: this brick blames no other. */
  constructor(env: Env, medium: HistoryDirectory, isHealed: () => boolean) {
    this.#env = env
    this.#medium = medium
    this.#isHealed = isHealed
    this.#changedAt = env.clock.monotonic()
    const names = new Set(medium.names())
    this.#segments = [...names]
      .filter(name => /^[1-9]\d{0,14}$/.test(name))
      .map(name => ({ ...this.#segment(Number(name)), held: names.has(HELD + name) }))
      .sort((one, other) => one.number - other.number)
    for (const segment of this.#segments) if (segment.held) this.#unsynced.add(segment)
    for (const name of names)
      if (name.startsWith(ABSENT)) this.#absent.set(name.slice(ABSENT.length), 0)
  }

  get absent(): Iterable<string> {
    return this.#absent.keys()
  }

  /** Call before a client's change. */
  add(gfid: Gfid): void {
    this.addLater(gfid)
    if (this.#unwritten.has(gfid)) this.#flush()
  }

  /** Like `add`, but the gfid reaches the file with the next one that cannot wait. A crash of the brick before that loses it. */
  addLater(gfid: Gfid): void {
    const now = this.#env.clock.monotonic()
    this.#age += Math.min(now - this.#changedAt, PAUSE_MS_MAX)
    this.#changedAt = now
    const segment = this.#writable()
    const gfids = (segment.gfids ??= new Set())
    segment.ended = this.#age
    if (gfids.has(gfid)) return
    gfids.add(gfid)
    this.#unwritten.add(gfid)
  }

  /** The brick `peer` has missed a change or a sync. Returns true if that begins its absence. */
  missed(peer: string): boolean {
    this.#flush()
    const begins = !this.#absent.has(peer)
    if (begins && (!isPeerName(peer) || this.#absent.size >= PEERS_MAX)) return false
    this.#absent.set(peer, this.#age)
    if (!begins) return false
    for (const segment of this.#segments) {
      if (!segment.held) this.#write(HELD + segment.number, EMPTY)
      if (this.#age - segment.ended <= HISTORY_KEPT_MS) this.#unsynced.add(segment)
      segment.held = true
    }
    this.#write(ABSENT + peer, EMPTY)
    return true
  }

  /** `peer` takes part in changes again, so its next absence must hold the history again. */
  returned(peer: string): void {
    if (this.#absent.delete(peer)) this.#medium.remove(ABSENT + peer)
  }

  /** Makes the held history survive a power failure of this brick. 0 or −errno. */
  async sync(): Promise<number> {
    const segments = [...this.#unsynced]
    if (segments.length === 0) return 0
    this.#unsynced = new Set()
    const result = await this.#medium.sync(segments.map(({ number }) => `${number}`))
    if (result < 0) for (const segment of segments) this.#unsynced.add(segment)
    return result
  }

  /** The first segment after the number `after`; undefined at the end. */
  page(after: number): HistoryPage | undefined {
    const segment = this.#segments.find(({ number }) => number > after)
    if (segment === undefined) return undefined
    const bytes =
      segment.gfids === undefined
        ? this.#read(`${segment.number}`)
        : Buffer.concat([...segment.gfids].map(gfid => gfidToBytes(gfid)))
    const count = Math.min(Math.floor(bytes.length / GFID_BYTES), SEGMENT_GFIDS)
    return {
      segment: segment.number,
      newest: this.#newest,
      gfids: bytes.subarray(0, count * GFID_BYTES),
    }
  }

  close(): void {
    this.#flush()
    this.#medium.close()
  }

  #flush(): void {
    const segment = this.#current
    if (segment === undefined || this.#unwritten.size === 0) return
    const bytes = Buffer.concat(Array.from(this.#unwritten, gfid => gfidToBytes(gfid)))
    this.#unwritten.clear()
    segment.complete &&= this.#write(`${segment.number}`, bytes)
  }

  get #newest(): number {
    return this.#segments.at(-1)?.number ?? 0
  }

  #segment(number: number): Segment {
    return {
      number,
      began: this.#age,
      ended: this.#age,
      held: false,
      gfids: undefined,
      complete: true,
    }
  }

  #writable(): Segment {
    const last = this.#current
    if (last !== undefined) {
      if (this.#age - last.began < SEGMENT_MS && last.gfids?.size !== SEGMENT_GFIDS) return last
      this.#flush()
      if (last.complete) last.gfids = undefined
    }
    this.#current = this.#segment(this.#newest + 1)
    this.#segments.push(this.#current)
    this.#expire()
    return this.#current
  }

  #expire(): void {
    const oldest = this.#age - HISTORY_KEPT_MS
    for (const [peer, missed] of this.#absent) if (missed < oldest) this.returned(peer)
    const holds = this.#absent.size > 0 || !this.#isHealed()
    for (const segment of this.#segments)
      if (segment.ended < oldest && !(segment.held && holds)) this.#drop(segment)
    if (this.#segments.length % SEGMENTS_USUAL === 0)
      this.#env.log.warning("the history of changes grows until all is healed: see 'heal info'")
  }

  #drop(segment: Segment): void {
    this.#segments = this.#segments.filter(other => other !== segment)
    this.#unsynced.delete(segment)
    if (segment.held) this.#medium.remove(HELD + segment.number)
    this.#medium.remove(`${segment.number}`)
  }

  /** A failure would keep the other brick out of its set for good, and a third may have the same history. */
  #read(name: string): Buffer {
    const bytes = this.#medium.read(name)
    if (typeof bytes !== 'number') return bytes
    this.#env.log.error("a part of the history of changes cannot be read: run 'volume check'", {
      name,
      error: errnoText(-bytes),
    })
    return EMPTY
  }

  /** A full brick must still accept deletions, so a failure does not fail the fop. */
  #write(name: string, bytes: Buffer): boolean {
    const result = this.#medium.append(name, bytes)
    if (result < 0)
      this.#env.log.warning('a part of the history of changes is only in memory', {
        name,
        error: errnoText(-result),
      })
    return result === 0
  }
}
