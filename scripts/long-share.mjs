// Chooses the share of the long tests for one CI run.
import { createHash } from 'node:crypto'
import { LONG_COSTS } from './long-costs.mjs'

/** CI ends a run after 15 minutes. */
export const RUN_SECONDS_MAX = 900
/** Kept free for the checkout, and for a part that takes longer than recorded. */
export const RESERVE_SECONDS = 75

/** The seconds left for the share, `elapsed` seconds after the run has started. */
export function budgetAfter(elapsed) {
  return Math.max(0, RUN_SECONDS_MAX - RESERVE_SECONDS - elapsed)
}

/** All parts of all files. A part has `seconds`, or the `reason` why no share has it. */
export function partsOf(costs = LONG_COSTS) {
  const part = (file, name, pattern, cost) => ({
    file,
    name,
    pattern,
    ...(typeof cost === 'number' ? { seconds: cost } : { reason: cost }),
  })
  return Object.entries(costs).flatMap(([file, row]) => {
    if (typeof row !== 'object') return [part(file, file, undefined, row)]
    if (!('rest' in row)) throw new Error(`the parts of ${file} lack "rest"`)
    const others = Object.keys(row).filter(key => key !== 'rest')
    const rest = `^(?!.*(?:${others.join('|')}))`
    return Object.entries(row).map(([key, cost]) =>
      part(file, `${file} (${key})`, key === 'rest' ? rest : key, cost),
    )
  })
}

/**
 * Yields parts in an order that depends on the commit, each if it fits `secondsLeft()` at that moment.
 * Every part comes first for some commits, so small parts cannot crowd out a large one.
 */
export function* shareOf(commit, secondsLeft, parts = partsOf()) {
  const rank = ({ name }) => createHash('sha256').update(`${commit} ${name}`).digest('hex')
  const eligible = parts.filter(part => part.seconds !== undefined)
  const ranked = eligible.map(part => ({ part, key: rank(part) }))
  for (const { part } of ranked.toSorted((one, other) => (one.key < other.key ? -1 : 1)))
    if (part.seconds <= secondsLeft()) yield part
}

/** The parts that a value of ASHLAR_LONG_SHARE names: `none`, `all`, or files separated by commas. */
export function namedParts(value, parts = partsOf()) {
  if (value === 'none') return []
  if (value === 'all') return parts.filter(part => part.seconds !== undefined)
  return value.split(',').flatMap(file => {
    const named = parts.filter(part => part.file === file.trim())
    if (named.length === 0)
      throw new Error(`ASHLAR_LONG_SHARE: "${file}" is not a file of scripts/long-costs.mjs`)
    return named
  })
}
