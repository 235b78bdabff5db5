/** UnsyncedEntries: the subvolumes on which a client has changed a directory since its last sync. Times are monotonic. */

import type { Gfid } from './gfid.ts'
import { exceeds, type Limited } from './limits.ts'

/** A subvolume's own name can change in a remove-brick. */
interface Bricks {
  readonly leaves: readonly string[]
}

export class UnsyncedEntries {
  readonly #env: Limited
  /** The time of the last change, the oldest first. */
  readonly #changes = new Map<string, number>()
  /** The latest change that the table has dropped. It counts as one of every directory. */
  #droppedAt: number | undefined

  constructor(env: Limited) {
    this.#env = env
  }

  changed(directory: Gfid, on: Bricks, now: number): void {
    const key = keyOf(directory, on)
    const isKnown = this.#changes.delete(key)
    this.#changes.set(key, now)
    if (isKnown || !exceeds(this.#env, 'unsyncedDirectories', this.#changes.size)) return
    const kept = Math.ceil(this.#changes.size / 2)
    for (const [oldest, at] of this.#changes) {
      if (this.#changes.size === kept) return
      this.#changes.delete(oldest)
      this.#droppedAt = at
    }
  }

  synced(directory: Gfid, on: Bricks, startedAt: number): void {
    const key = keyOf(directory, on)
    if ((this.#changes.get(key) ?? startedAt) < startedAt) this.#changes.delete(key)
  }

  /** False for a change that the servers have written back by themselves. */
  has(directory: Gfid, on: Bricks, now: number): boolean {
    const at = this.#changes.get(keyOf(directory, on)) ?? this.#droppedAt
    return at !== undefined && !exceeds(this.#env, 'writebackMs', now - at)
  }
}

function keyOf(directory: Gfid, { leaves: [first = ''] }: Bricks): string {
  return directory + first
}
