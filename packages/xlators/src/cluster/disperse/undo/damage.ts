/** Damage: the result of a recovery that has left some of a file's fragments unrepaired. */

import type { UndoRecord } from '@ashlar/formats'
import type { Overlay } from './overlay.ts'

export interface Damage {
  /** The offsets of stripes that recovery has found torn and could not repair. */
  readonly torn: ReadonlySet<number>
  /** A failed read has kept recovery from finding the torn stripes, so any stripe may be torn. */
  readonly isUninspected: boolean
  /** The ranges of the fragments that only some bricks may have zeroed. */
  readonly halfZeroed: readonly UndoRecord[]
  /**
   * Recovery is still due. No log would protect a change, and the change would outdate the absent
   * brick that can decide the stripes.
   */
  readonly awaitsRecovery: boolean
  /**
   * A power failure has made the fragments unreliable from this offset on, and recovery could not
   * decide them. Changes and syncs fail, because the bricks would forget that.
   */
  readonly lostFrom: number | undefined
  /** Repairs the fragments as they are read, if the bricks cannot be changed. */
  readonly overlay: Overlay | undefined
}

export const NO_DAMAGE: Damage = {
  torn: new Set(),
  isUninspected: false,
  halfZeroed: [],
  awaitsRecovery: false,
  lostFrom: undefined,
  overlay: undefined,
}

/** True if the fragments of this range of the file may mix two states. */
export function isTorn(damage: Damage, dataCount: number, offset: number, end: number): boolean {
  if (damage === NO_DAMAGE) return false
  const overlaps = (range: UndoRecord): boolean =>
    range.offset * dataCount < end && (range.offset + range.length) * dataCount > offset
  if (damage.isUninspected || damage.halfZeroed.some(overlaps)) return true
  return damage.torn.values().some(at => at >= offset && at < end)
}
