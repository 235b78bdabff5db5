/** UnsyncedEntries: the subvolumes on which a client has changed a directory since its last sync. Times are monotonic. */

import type { Gfid } from '../base/gfid.ts'
import { exceeds, type Limited } from '../env/limits.ts'

/** A subvolume is known by any of its bricks, because a remove-brick can change its name or take one of them. */
interface Bricks {
  readonly leaves: readonly string[]
}

export class UnsyncedEntries {
  readonly #env: Limited
  /** The time of the last change, by directory and brick. */
  readonly #changes = new Map<string, number>()
  /** The latest change that the table lacks. It counts as one of every directory. */
  #unknownAt: number | undefined

  constructor(env: Limited) {
    this.#env = env
  }

  changed(directory: Gfid, { leaves }: Bricks, now: number): void {
    for (const leaf of leaves) this.#changes.set(directory + leaf, now)
    if (!exceeds(this.#env, 'unsyncedDirectories', this.#changes.size)) return
    const times = Float64Array.from(this.#changes.values()).toSorted()
    this.forgetUntil(times[times.length >> 1] ?? now)
  }

  /** Any directory may have been changed on any subvolume up to this time. */
  forgetUntil(time: number): void {
    this.#unknownAt = time
    for (const [key, at] of this.#changes) if (at <= time) this.#changes.delete(key)
  }

  synced(directory: Gfid, { leaves }: Bricks, startedAt: number): void {
    for (const key of leaves.map(leaf => directory + leaf))
      if ((this.#changes.get(key) ?? startedAt) < startedAt) this.#changes.delete(key)
  }

  /** False for a change that the servers have written back by themselves. */
  has(directory: Gfid, { leaves }: Bricks, now: number): boolean {
    return leaves.some(leaf => {
      const at = this.#changes.get(directory + leaf) ?? this.#unknownAt
      return at !== undefined && !exceeds(this.#env, 'writebackMs', now - at)
    })
  }
}
