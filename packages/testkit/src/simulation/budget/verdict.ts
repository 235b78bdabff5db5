/** Compares the measured costs with the recorded ones. */

import { COUNTS, type Counts } from './meter.ts'

/** By operation and side, such as "removal, brick". */
export type Costs = Readonly<Record<string, Counts>>

/** A count may differ from its recorded value by this share. */
const TOLERANCE = 0.03

/**
 * Returns a line for each count that has left its budget. A count that has fallen must be recorded
 * too, because a later change could otherwise spend the gain unnoticed.
 */
export function deviations(measured: Costs, recorded: Costs): string[] {
  return Object.keys({ ...measured, ...recorded }).flatMap(row =>
    COUNTS.flatMap(name => {
      const [now, budget] = [measured[row]?.[name], recorded[row]?.[name]]
      if (now === undefined) return `${row}: ${name} has not been measured`
      if (budget === undefined) return `${row}: ${name} has not been recorded`
      if (Math.abs(now - budget) <= TOLERANCE * budget) return []
      return `${row}: ${name} has ${now > budget ? 'risen' : 'fallen'} from ${budget} to ${now}`
    }),
  )
}
