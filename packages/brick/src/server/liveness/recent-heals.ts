/**
 * RecentHeals: keeps a late request from undoing a heal. A request that locks an inode and changes it can
 * arrive after its client has dropped this brick, and after the heal that followed. A client that has
 * confirmed a serial number was still connected after all heal steps up to that number.
 */

import { type Gfid, isAtLimit, type Limited } from '@ashlar/core'

export class RecentHeals {
  readonly #env: Limited
  #serial = 0
  #published = true
  #floor = 0
  readonly #steps = new Map<Gfid, { readonly serial: number; readonly client: string }>()

  constructor(env: Limited) {
    this.#env = env
  }

  /** The number that a client must confirm. Later steps get a higher one. */
  publish(): number {
    this.#published = true
    return this.#serial
  }

  note(gfid: Gfid, client: string): void {
    if (this.#published) this.#serial += 1
    this.#published = false
    if (isAtLimit(this.#env, 'recentHeals', this.#steps.size)) {
      this.#steps.clear()
      this.#floor = this.#serial
    }
    this.#steps.set(gfid, { serial: this.#serial, client })
  }

  /** True if another client may have healed the inode since `confirmed`. */
  healedSince(confirmed: number, gfid: Gfid, client: string): boolean {
    const step = this.#steps.get(gfid)
    return step?.client !== client && (step?.serial ?? this.#floor) > confirmed
  }
}
