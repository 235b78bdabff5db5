/**
 * Inheritance: a new or reset brick has the id of its predecessor, under which clients count drops.
 * This subtracts the drops that the predecessor has left.
 */

import { lastReset } from '../../model/volume/brick-versions.ts'
import type { Brick, Volume } from '../../model/volume/volume.ts'

interface Counted {
  readonly volume: Pick<Volume, 'id'>
  readonly brick: Brick
  readonly drops: number
}

export class Inheritance {
  /** By volume and brick id. */
  #known = new Map<string, { readonly directory: string; readonly inherited: number }>()

  /** Pass all bricks at each poll, also those without drops. */
  without<T extends Counted>(reports: readonly T[]): T[] {
    const previous = this.#known
    this.#known = new Map()
    return reports.map(report => {
      const { volume, brick, drops } = report
      const key = `${volume.id} ${brick.id}`
      const directory = `${brick.peer} ${lastReset(brick)} ${brick.path}`
      const before = previous.get(key) ?? { directory, inherited: 0 }
      // A lower count has begun after the predecessor's reports have expired.
      const remaining = drops < before.inherited ? 0 : before.inherited
      const inherited = before.directory === directory ? remaining : drops
      this.#known.set(key, { directory, inherited })
      return { ...report, drops: drops - inherited }
    })
  }
}
