/**
 * Agreement: whether all copies of everything are good, so that one brick may speak for all.
 *
 * A brick that did what another one missed has an entry in its heal index. While all bricks are up
 * and all have lately said that their index is empty, nobody has anything against anybody, and a
 * lookup need not ask them all. They are asked again while lookups go on; another client that
 * notices a brick's failure before us is heard of within `HOLDS_MS`, the time for which the kernel
 * keeps attributes anyway.
 */

import { Dict, inodeLoc, ROOT_CTX } from '@ashlar/core'
import type { ReplicaSet } from './replica-set.ts'

const LINK_COUNT = 'link-count'
const INDEX_COUNT = 'glusterfs.xattrop_index_count'
const DIRTY_COUNT = 'glusterfs.xattrop_dirty_count'
/** How long the bricks' word counts, from when they were asked. */
const HOLDS_MS = 1000
/**
 * How long after a brick's return nothing may be dirty either: who was writing may notice later than we
 * that it was away, and has not blamed it yet. Longer than most ping-timeouts.
 */
const RETURNED_MS = 60_000
/** When they are asked again, if anybody wants to know. */
const RENEW_MS = 400

export class Agreement {
  readonly #set: ReplicaSet
  #askedAt = Number.NEGATIVE_INFINITY
  /** As `#askedAt`, also of an answer that does not count any more. */
  #heardAt = Number.NEGATIVE_INFINITY
  /** The generation that was asked for last. */
  #askedFor = -1
  #agreed = false
  #asking: Promise<void> | undefined
  /**
   * Grows when bricks that agreed do not any more: somebody has blamed one of them, and what was
   * learnt of copies before is not to be trusted. Also when they agree after a time in which they did not, or were
   * not asked: a file that was removed while open has left their indices without being healed.
   */
  epoch = 0
  /** Counts the moments from which on older answers do not count. */
  #renewals = 0
  /** Counts what this client has blamed on bricks: an answer from before is worth nothing. */
  #broken = 0

  constructor(set: ReplicaSet) {
    this.#set = set
  }

  /** All copies are good. Asks anew in the background when the answer grows old. */
  holds(): boolean {
    const set = this.#set
    if (set.up !== set.all) return false
    const age = set.env.clock.monotonic() - this.#askedAt
    if (age > RENEW_MS || this.#askedFor !== set.generation) void this.#ask()
    return this.#agreed && this.#askedFor === set.generation && age < HOLDS_MS
  }

  /** All copies are good, by what the bricks say after this has been asked. */
  async confirmed(): Promise<boolean> {
    await this.#asking
    // Another question may be under way again: that one has begun since.
    await this.#ask()
    return this.holds()
  }

  /** What bricks have said until now does not count any more: they are asked again. */
  renew(): void {
    this.#renewals += 1
    this.#askedAt = Number.NEGATIVE_INFINITY
  }

  /** This client has blamed a brick. */
  broken(): void {
    this.#broken += 1
    this.#agreed = false
  }

  #ask(): Promise<void> {
    this.#asking ??= this.#askAll().finally(() => {
      this.#asking = undefined
    })
    return this.#asking
  }

  async #nothingPending(): Promise<boolean> {
    const set = this.#set
    const loc = inodeLoc(set.self.inodes.root)
    const xdata = new Dict().setString(LINK_COUNT, INDEX_COUNT)
    const replies = await set.askAll(set.up, child => child.lookup(ROOT_CTX, { loc, xdata }))
    return replies.every(reply => reply?.ok === true && reply.xdata?.getNumber(LINK_COUNT) === 0)
  }

  async #nothingDirty(): Promise<boolean> {
    const set = this.#set
    const args = { loc: inodeLoc(set.self.inodes.root), name: DIRTY_COUNT }
    const replies = await set.askAll(set.up, child => child.getxattr(ROOT_CTX, args))
    return replies.every(reply => reply?.ok === true && reply.dict.getNumber(DIRTY_COUNT) === 0)
  }

  #askAll(): Promise<void> {
    const set = this.#set
    const { generation } = set
    const asked = set.env.clock.monotonic()
    const broken = this.#broken
    const renewals = this.#renewals
    const returned = set.lostWithin(RETURNED_MS)
    return Promise.all([this.#nothingPending(), !returned || this.#nothingDirty()])
      .then(zeros => {
        const empty = !zeros.includes(false)
        const unbroken = this.#agreed && asked - this.#heardAt < HOLDS_MS
        if (empty ? !unbroken : this.#agreed) this.epoch += 1
        this.#heardAt = asked
        this.#agreed = empty && broken === this.#broken
        this.#askedAt = renewals === this.#renewals ? asked : Number.NEGATIVE_INFINITY
        this.#askedFor = generation
      })
      .catch((bug: unknown) => {
        set.env.log.critical('asking for heal indices failed with an exception', {
          error: String(bug),
        })
      })
  }
}
