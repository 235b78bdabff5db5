/** Adds the progress of refills, or the bytes that are left, to the problem of a volume's pending heals. */

import {
  type HealthProblem,
  type InventorySet,
  type RefillProgress,
  sizeText,
} from '@ashlar/contract'

const NAMED_BRICKS_MAX = 3

export function withProgress(problem: HealthProblem, sets: readonly InventorySet[]): HealthProblem {
  const sentences = sets
    .flatMap(({ bricks }) => bricks)
    .flatMap(({ name, refill }) => (refill === undefined ? [] : [sentenceOf(name, refill)]))
    .slice(0, NAMED_BRICKS_MAX)
  const bytes = sentences.length === 0 ? bytesLeftIn(sets) : undefined
  if (bytes !== undefined && bytes > 0) sentences.push(`About ${sizeText(bytes)} are left to heal.`)
  return { ...problem, reason: [problem.reason, ...sentences].join(' ') }
}

/** The bricks of a set list the same files, so the largest figure counts. Undefined if one is missing. */
function bytesLeftIn(sets: readonly InventorySet[]): number | undefined {
  let sum = 0
  for (const { bricks } of sets) {
    const listing = bricks.filter(
      ({ state, pendingHeals }) => state === 'online' && (pendingHeals ?? 0) > 0,
    )
    if (listing.some(({ healBytesLeft }) => healBytesLeft === undefined)) return undefined
    sum += Math.max(0, ...listing.map(({ healBytesLeft = 0 }) => healBytesLeft))
  }
  return sum
}

function sentenceOf(brick: string, refill: RefillProgress): string {
  const { files, bytes, filesLeft, bytesLeft, secondsLeft, stalled } = refill
  const done = `Brick ${brick} is being refilled, and has ${files} files (${sizeText(bytes)}).`
  if (stalled) return `${done} Nothing has been copied for a minute.`
  if (filesLeft === null) return done
  const time = secondsLeft === null ? '' : `, which should take ${durationText(secondsLeft)}`
  return `${done} About ${filesLeft} files (${sizeText(bytesLeft)}) are left${time}.`
}

function durationText(seconds: number): string {
  if (seconds < 120) return `${seconds} s`
  return seconds < 7200
    ? `${Math.round(seconds / 60)} minutes`
    : `${Math.round(seconds / 3600)} hours`
}
