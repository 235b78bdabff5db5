/**
 * HealMemory: the latest heal failures of this process, so that `heal info` and a statedump can
 * report why a file is not healed. Bounded: the oldest are evicted.
 */

import { Errno, type Gfid } from '@ashlar/core'
import { LINKS_DIFFER } from '../link-changes.ts'

interface Unhealed {
  readonly errno: Errno
  readonly reason: string
}

const REMEMBERED_MAX = 4096

export class HealMemory {
  readonly #failures = new Map<Gfid, Unhealed>()

  note(gfid: Gfid, outcome: { readonly kind: string } | Unhealed): void {
    this.#failures.delete(gfid)
    if (!('reason' in outcome)) return
    this.#failures.set(gfid, outcome)
    for (const oldest of this.#failures.keys()) {
      if (this.#failures.size <= REMEMBERED_MAX) break
      this.#failures.delete(oldest)
    }
  }

  reason(gfid: Gfid): string | undefined {
    return this.#failures.get(gfid)?.reason
  }

  /** False for a file whose link counts no entry heal will make equal, as after a hard link directly on a brick. */
  awaitsLinks(gfid: Gfid, areDirectoriesPending: boolean): boolean {
    return areDirectoriesPending || this.reason(gfid) !== LINKS_DIFFER
  }

  /** Some heal failed with ENOSPC. */
  get hasEnospc(): boolean {
    for (const { errno } of this.#failures.values()) if (errno === Errno.ENOSPC) return true
    return false
  }

  get size(): number {
    return this.#failures.size
  }
}
