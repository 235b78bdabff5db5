/**
 * TornFiles: files that were being written when the brick's machine went down, until they are
 * healed. The disk may lack acknowledged writes, wholly or in part, although sizes and counters
 * match the other replicas. A surviving client blames the brick for that, but one on the same
 * machine cannot, so the brick reports it itself (`COPY_TORN`).
 */

import type { Gfid } from '@ashlar/core'
import type { GfidList } from './recent-changes.ts'

export class TornFiles {
  readonly #list: GfidList
  readonly #gfids = new Set<Gfid>()

  constructor(list: GfidList) {
    this.#list = list
  }

  /** Call at start. `rebooted`: the machine has rebooted since the brick last ran. */
  recover(dirty: ReadonlySet<Gfid>, rebooted: boolean): void {
    if (rebooted) for (const gfid of dirty) this.#list.add(gfid)
    for (const gfid of [...this.#list.all()]) {
      if (dirty.has(gfid)) this.#gfids.add(gfid)
      else this.#list.remove(gfid)
    }
  }

  get size(): number {
    return this.#gfids.size
  }

  has(gfid: Gfid): boolean {
    return this.#gfids.has(gfid)
  }

  /** Call when the file is clean again, or deleted. */
  forget(gfid: Gfid): void {
    if (this.#gfids.delete(gfid)) this.#list.remove(gfid)
  }
}
