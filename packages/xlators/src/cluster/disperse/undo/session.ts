/** UndoSession: numbers the changes made under one lock, for the undo logs of the bricks. */

import type { Dict, Random } from '@ashlar/core'
import {
  type ChildMask,
  encodeNumbers,
  flagsOf,
  has,
  indices,
  NO_CHILDREN,
  SessionAction,
  SYNCED_SIZE_KEY,
  UNDO_LOG_ID_KEY,
  UndoFlag,
  where,
  withAction,
  withTag,
} from '@ashlar/formats'

const SESSION_ID_MAX = 2 ** 47

type Replies = readonly ({ readonly ok: boolean; readonly xdata?: Dict | undefined } | undefined)[]

function flagged(replies: Replies, flag: number): ChildMask {
  return where(replies.length, index => (flagsOf(replies[index]) & flag) !== 0)
}

export class UndoSession {
  /** The bricks that log this session. */
  logging: ChildMask = NO_CHILDREN
  /** The bricks that have begun it as an appending session. */
  appending: ChildMask = NO_CHILDREN
  /** The bricks with a log that another session has left; see `UndoFlag` for all eight. */
  abandoned: ChildMask = NO_CHILDREN
  withRecords: ChildMask = NO_CHILDREN
  interrupted: ChildMask = NO_CHILDREN
  withGaps: ChildMask = NO_CHILDREN
  unsynced: ChildMask = NO_CHILDREN
  lost: ChildMask = NO_CHILDREN
  keepingSize: ChildMask = NO_CHILDREN
  withoutSize: ChildMask = NO_CHILDREN
  /** By brick; see `UNDO_LOG_ID_KEY`. */
  logIds: readonly (number | undefined)[] = []
  /** What becomes of an abandoned log. Undecided: it stays unless this session changes data. */
  inherited: 'preserve' | 'discard' | undefined
  /** A brick keeps its records until the file is flushed. */
  synced = false
  /** The bricks are snapshots. */
  frozen = false
  /** A brick needs room in its log. */
  recalled = false
  /** A brick's log is full. The reader resets it. */
  full = false
  /** See `ChangeTag`. */
  acknowledged = 0
  flushed = 0
  /** The highest change that every brick has answered. Earlier ones can still be in flight. */
  lastAnswered = 0
  readonly #random: Random
  #id: number
  #syncedSizes: readonly (number | undefined)[] = []
  /** The bricks that have a log at all. */
  #enabled: ChildMask = NO_CHILDREN
  /** The bricks that have been told to begin, and had no abandoned log that prevented it. */
  #asked: ChildMask = NO_CHILDREN
  #last = 0
  /** See `ChangeTag.members`. */
  #members: Buffer | undefined
  /** In ascending order. */
  readonly #inFlight = new Set<number>()

  constructor(random: Random) {
    this.#random = random
    this.#id = 1 + random.integer(SESSION_ID_MAX)
  }

  /**
   * Continues as a new session. With the old id, a brick that has begun again would seem never to
   * have received the changes that are still in the log of another.
   */
  renew(): void {
    this.#id = 1 + this.#random.integer(SESSION_ID_MAX)
  }

  /** The smallest of the sizes that the bricks `unsynced` have reported. */
  syncedSize(bricks: ChildMask): number {
    return Math.min(...indices(bricks).map(index => this.#syncedSizes[index] ?? 0))
  }

  /** All changes up to this one have been answered by every brick. */
  get answered(): number {
    return (this.#inFlight.values().next().value ?? this.#last + 1) - 1
  }

  /** The xdata of an xattrop on the dirty mark. */
  request(action: SessionAction, xdata?: Dict, appendsFrom?: number): Dict {
    return withAction(xdata, { session: this.#id, action, appendsFrom, keepsSize: true })
  }

  /** Takes the replies to a `request`. */
  observe(action: SessionAction, replies: Replies): void {
    this.#enabled = flagged(replies, UndoFlag.ENABLED)
    this.logging = flagged(replies, UndoFlag.OPEN)
    this.abandoned = flagged(replies, UndoFlag.ABANDONED)
    this.withRecords = flagged(replies, UndoFlag.RECORDS)
    this.interrupted = flagged(replies, UndoFlag.INTERRUPTED)
    this.appending = flagged(replies, UndoFlag.APPENDING)
    this.withGaps = flagged(replies, UndoFlag.GAPS)
    this.unsynced = flagged(replies, UndoFlag.UNSYNCED)
    this.lost = flagged(replies, UndoFlag.LOST)
    if (this.unsynced !== NO_CHILDREN) {
      this.#syncedSizes = replies.map(reply => reply?.xdata?.getNumber(SYNCED_SIZE_KEY))
      this.keepingSize = flagged(replies, UndoFlag.SIZE_KEPT)
      this.withoutSize = flagged(replies, UndoFlag.NO_SIZE)
    }
    this.logIds = replies.map(reply => reply?.xdata?.getNumber(UNDO_LOG_ID_KEY))
    const members = this.logIds.map((id = 0, index) => (has(this.logging, index) ? id : 0))
    this.#members = members.some(Boolean) ? encodeNumbers(members) : undefined
    this.synced = flagged(replies, UndoFlag.SYNCED) !== NO_CHILDREN
    this.frozen = flagged(replies, UndoFlag.FROZEN) !== NO_CHILDREN
    if (action !== SessionAction.QUERY) this.#asked = this.#enabled & ~this.abandoned
  }

  /** True if the session has to begin on some of `bricks` before their data changes. */
  mustBegin(bricks: ChildMask): boolean {
    return this.inherited !== 'preserve' && (bricks & this.#enabled & ~this.#asked) !== NO_CHILDREN
  }

  /** The xdata that deletes the logs once all changes are flushed. Undefined if there are none. */
  ending(): Dict | undefined {
    if (this.inherited === 'discard') return this.request(SessionAction.DISCARD)
    return this.logging === NO_CHILDREN ? undefined : this.request(SessionAction.END)
  }

  /**
   * Runs a change with its tag added to `xdata`. Before `change` resolves, it must have dropped the
   * bricks that failed, or marked the lock as interrupted.
   */
  async numbered<R>(xdata: Dict | undefined, change: (xdata?: Dict) => Promise<R>): Promise<R> {
    if (this.logging === NO_CHILDREN) return change(xdata)
    const number = ++this.#last
    const { acknowledged, flushed } = this
    this.#inFlight.add(number)
    const result = await change(
      withTag(xdata, { session: this.#id, number, acknowledged, flushed, members: this.#members }),
    )
    this.#inFlight.delete(number)
    this.lastAnswered = Math.max(this.lastAnswered, number)
    return result
  }

  /** Takes the replies to a write. */
  written(replies: Replies): void {
    if (replies.every(reply => reply?.ok !== false)) this.#members = undefined
    this.recalled ||= (flagged(replies, UndoFlag.RECALL) & this.logging) !== NO_CHILDREN
    this.full ||= flagged(replies, UndoFlag.FULL) !== NO_CHILDREN
  }
}
