/**
 * TornFiles: files that were being written when the brick's machine went down, until they are healed. Its disk may lack
 * what was acknowledged of them, or have it in part, while sizes and counters are those of the other copies. A writer
 * that lives on blames the brick for that; one on the same machine cannot. So the brick says it itself (`COPY_TORN`).
 */

import type { Gfid } from '@ashlar/core'
import type { GfidList } from './changed-lately.ts'

export class TornFiles {
  readonly #list: GfidList
  readonly #gfids = new Set<Gfid>()

  constructor(list: GfidList) {
    this.#list = list
  }

  /** When the brick starts. `rebooted`: its machine has been started since it last ran. */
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

  /** It is not dirty any more, or gone. */
  forget(gfid: Gfid): void {
    if (this.#gfids.delete(gfid)) this.#list.remove(gfid)
  }
}
