/**
 * InSyncCheck: whether all replicas of all files are in sync, so that one brick may answer for all.
 *
 * A brick that has a change which another brick missed has an entry in its heal index. While all
 * bricks are up and have recently reported an empty index, no heal is pending and a lookup needs
 * only one brick. The indices are polled while lookups continue. If another client blames a brick
 * first, this client learns of it within `IN_SYNC_MS_MAX`, the time for which the kernel caches
 * attributes anyway.
 */

import { Dict, IN_SYNC_MS_MAX, inodeLoc, onBug, ROOT_CTX } from '@ashlar/core'
import type { ReplicaSet } from './replica-set.ts'

const LINK_COUNT = 'link-count'
const INDEX_COUNT = 'glusterfs.xattrop_index_count'
const DIRTY_COUNT = 'glusterfs.xattrop_dirty_count'
/**
 * For this long after a brick reconnects, the dirty indices must be empty too: a writing client may
 * notice the outage later than this one, and not have blamed the brick yet. Longer than most
 * ping-timeouts.
 */
const RETURNED_MS = 60_000
/** Age of the result at which a call of `holds` starts a new poll. */
const RENEW_MS = 400

export class InSyncCheck {
  readonly #set: ReplicaSet
  #polledAt = Number.NEGATIVE_INFINITY
  /** Like `#polledAt`, but not reset by `renew`. */
  #lastPollAt = Number.NEGATIVE_INFINITY
  /** The set's generation at the last poll. */
  #polledGeneration = -1
  #inSync = false
  #polling: Promise<void> | undefined
  /**
   * Incremented to invalidate all cached inode states: when the bricks cease to be in sync, because
   * a client has blamed one, and when they are in sync after a period of being out of sync or not
   * polled. In that period a file that was unlinked while open may have left the indices unhealed.
   */
  epoch = 0
  /** Counts calls of `renew`, each of which invalidates a poll in flight. */
  #renewals = 0
  /** Counts this client's blames, each of which invalidates a poll in flight. */
  #blames = 0

  constructor(set: ReplicaSet) {
    this.#set = set
  }

  /** True if all replicas are in sync. Starts a background poll when the result gets old. */
  holds(): boolean {
    const set = this.#set
    if (set.up !== set.all) return false
    const age = set.env.clock.monotonic() - this.#polledAt
    if (age > RENEW_MS || this.#polledGeneration !== set.generation) void this.#poll()
    return this.#inSync && this.#polledGeneration === set.generation && age < IN_SYNC_MS_MAX
  }

  /** Like `holds`, but based on a poll that starts after this call. */
  async confirmed(): Promise<boolean> {
    await this.#polling
    // Another poll may be in flight by now, but it started after this call.
    await this.#poll()
    return this.holds()
  }

  /** Invalidates the current result, which forces a new poll. */
  renew(): void {
    this.#renewals += 1
    this.#polledAt = Number.NEGATIVE_INFINITY
  }

  /** This client has blamed a brick, or has seen a blame. */
  blamed(): void {
    this.#blames += 1
    this.#inSync = false
  }

  #poll(): Promise<void> {
    this.#polling ??= this.#pollAll().finally(() => {
      this.#polling = undefined
    })
    return this.#polling
  }

  async #nothingPending(): Promise<boolean> {
    const set = this.#set
    const loc = inodeLoc(set.self.inodes.root)
    const xdata = new Dict().setString(LINK_COUNT, INDEX_COUNT)
    const replies = await set.queryAll(set.up, child => child.lookup(ROOT_CTX, { loc, xdata }))
    return replies.every(reply => reply?.ok === true && reply.xdata?.getNumber(LINK_COUNT) === 0)
  }

  async #nothingDirty(): Promise<boolean> {
    const set = this.#set
    const args = { loc: inodeLoc(set.self.inodes.root), name: DIRTY_COUNT }
    const replies = await set.queryAll(set.up, child => child.getxattr(ROOT_CTX, args))
    return replies.every(reply => reply?.ok === true && reply.dict.getNumber(DIRTY_COUNT) === 0)
  }

  #pollAll(): Promise<void> {
    const set = this.#set
    const { generation } = set
    const asked = set.env.clock.monotonic()
    const blamed = this.#blames
    const renewals = this.#renewals
    const returned = set.lostWithin(RETURNED_MS)
    return Promise.all([this.#nothingPending(), !returned || this.#nothingDirty()])
      .then(zeros => {
        const empty = !zeros.includes(false)
        const unbroken = this.#inSync && asked - this.#lastPollAt < IN_SYNC_MS_MAX
        if (empty ? !unbroken : this.#inSync) this.epoch += 1
        this.#lastPollAt = asked
        this.#inSync = empty && blamed === this.#blames
        this.#polledAt = renewals === this.#renewals ? asked : Number.NEGATIVE_INFINITY
        this.#polledGeneration = generation
      })
      .catch(onBug(set.env, 'polling the heal indices'))
  }
}
