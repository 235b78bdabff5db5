/** Adds the progress of refills to the problem of a volume's pending heals. */

import {
  type HealthProblem,
  type InventoryBrick,
  type RefillProgress,
  sizeText,
} from '@ashlar/contract'

const NAMED_BRICKS_MAX = 3

export function withRefills(
  problem: HealthProblem,
  bricks: readonly InventoryBrick[],
): HealthProblem {
  const sentences = bricks
    .flatMap(({ name, refill }) => (refill === undefined ? [] : [sentenceOf(name, refill)]))
    .slice(0, NAMED_BRICKS_MAX)
  return { ...problem, reason: [problem.reason, ...sentences].join(' ') }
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
