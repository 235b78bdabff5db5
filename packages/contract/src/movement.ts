/** The estimate of a rebalance as a sentence, for the CLI and the console. */

import type { ExpectedMove } from './provisioning.ts'
import { sizeText } from './values.ts'

export function movementText(move: ExpectedMove | null): string {
  if (move === null) return 'The data to move cannot be estimated.'
  const [likely, most] = [move.bytes, move.bytesMax].map(sizeText)
  const share = `${(100 * move.share).toFixed(1)}% of the data`
  const worst = most === likely ? '' : `, or ${most} in the worst case`
  const estimate = `A rebalance is expected to move ${likely} (${share})${worst}.`
  if (move.upperBound !== true) return estimate
  return `${estimate} That is an upper bound: it counts all data on the volume's disks, also that of other volumes.`
}
