/**
 * UnsyncedBlame: the inodes for which this client blamed a brick shortly before another one
 * disconnected. That one may have lost the change and the blame with its power, so a sync of the mount
 * marks these inodes on the stale brick (`transaction/stale-members.ts`).
 */

import type { Clock, Gfid } from '@ashlar/core'
import { type ChildMask, NO_CHILDREN } from '@ashlar/formats'

/** A brick's file system has committed a change after this time, even without a flush. */
const COMMITTED_MS = 35_000

type Blames = Map<Gfid, ChildMask>

export class UnsyncedBlame {
  readonly #clock: Clock
  /** Two periods of at least `COMMITTED_MS`. They age only while changes are acknowledged. */
  #recent: [current: Blames, earlier: Blames] = [new Map(), new Map()]
  #currentSince = 0
  readonly #atRisk: Blames = new Map()

  constructor(clock: Clock) {
    this.#clock = clock
  }

  add(gfid: Gfid, blamed: ChildMask): void {
    const now = this.#clock.monotonic()
    if (now - this.#currentSince >= COMMITTED_MS) {
      this.#recent = [new Map(), this.#recent[0]]
      this.#currentSince = now
    }
    merge(this.#recent[0], gfid, blamed)
  }

  brickDown(): void {
    for (const blames of this.#recent)
      for (const [gfid, blamed] of blames) merge(this.#atRisk, gfid, blamed)
    this.#recent = [new Map(), new Map()]
  }

  /** A brick that has lost power is up only when the others have marked what it may have lost. */
  allUp(): void {
    this.#atRisk.clear()
  }

  /** The inodes for which one of `members` is stale. */
  atRiskOn(members: ChildMask): Gfid[] {
    return [...this.#atRisk].flatMap(([gfid, blamed]) =>
      (blamed & members) === NO_CHILDREN ? [] : gfid,
    )
  }
}

function merge(blames: Blames, gfid: Gfid, blamed: ChildMask): void {
  blames.set(gfid, blamed | (blames.get(gfid) ?? NO_CHILDREN))
}
