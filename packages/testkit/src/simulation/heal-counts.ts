/** Counts the data heals of a run from its log: those that use the bricks' records, and why the others do not. */

import type { LogFields } from '@ashlar/core'
import { RANGES_HEAL_MESSAGE, WHOLE_HEAL_MESSAGE } from '@ashlar/formats'

export const PART_BY_RECORD = 'the records cover a part'
export const ALL_BY_RECORD = 'the records cover all'

/** By one of the two texts above, or by the reason for healing a whole file. */
export type HealCounts = Record<string, number>

export function countHeal(counts: HealCounts, message: string, fields: LogFields = {}): void {
  if (message !== RANGES_HEAL_MESSAGE && message !== WHOLE_HEAL_MESSAGE) return
  const { reason, bytes, size } = fields
  addHeals(counts, { [String(reason ?? (bytes === size ? ALL_BY_RECORD : PART_BY_RECORD))]: 1 })
}

export function addHeals(total: HealCounts, counts: Readonly<HealCounts>): void {
  for (const [kind, count] of Object.entries(counts)) total[kind] = (total[kind] ?? 0) + count
}

export function healsText(counts: Readonly<HealCounts>): string {
  const kinds = Object.entries(counts).sort(([, a], [, b]) => b - a)
  const all = kinds.reduce((sum, [, count]) => sum + count, 0)
  const recorded = (counts[PART_BY_RECORD] ?? 0) + (counts[ALL_BY_RECORD] ?? 0)
  return [
    `${recorded} of ${all} data heals have used records`,
    ...kinds.map(([kind, count]) => `${kind}: ${count}`),
  ].join('; ')
}
