// Chooses the share of the long tests for one CI run.
import { createHash } from 'node:crypto'
import { readdirSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { CASES_COSTS, CASES_SECONDS_DEFAULT, LONG_COSTS } from './long-costs.mjs'

const ROOT = fileURLToPath(new URL('..', import.meta.url))

/** A CI run aims at 25 minutes, and must end within 30. */
export const RUN_SECONDS_MAX = 1500
/** Kept free for the checkout, and for a part that takes longer than recorded. */
export const RESERVE_SECONDS = 180
/** The share gets this time however long the earlier steps have taken. */
export const SHARE_SECONDS_MIN = 660
export const FAULT_FILE = 'e2e/torture.long.test.ts'
/** Every share begins with these. */
export const FIXED_FILES = [FAULT_FILE, 'e2e/short-upgrade.long.test.ts']

/** The seconds for a share that begins `elapsed` seconds after the start of the run. */
export function budgetAfter(elapsed) {
  return Math.max(SHARE_SECONDS_MIN, RUN_SECONDS_MAX - RESERVE_SECONDS - elapsed)
}

export function isLongFile(file) {
  return file.endsWith('.long.test.ts')
}

export function testFiles() {
  const packages = readdirSync(join(ROOT, 'packages')).map(name => `packages/${name}/src`)
  return ['e2e', 'interop', ...packages]
    .flatMap(folder =>
      readdirSync(join(ROOT, folder), { recursive: true }).map(file => join(folder, file)),
    )
    .filter(file => file.endsWith('.test.ts'))
}

/** The quick files with tests that `npm test` leaves out. */
export const FILES_WITH_CASES = testFiles().filter(
  file =>
    !isLongFile(file) && /\blong(Only|Cases)[(<]/.test(readFileSync(join(ROOT, file), 'utf8')),
)

const COSTS = {
  ...LONG_COSTS,
  ...Object.fromEntries(
    FILES_WITH_CASES.map(file => [file, CASES_COSTS[file] ?? CASES_SECONDS_DEFAULT]),
  ),
}

/** All parts of all files. A part has `seconds`, or the `reason` why no share has it. */
export function partsOf(costs = COSTS) {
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
 * Yields the fixed parts, and then others in an order that depends on the commit, each if it fits
 * `secondsLeft()` at that moment. Every part comes first for some commits, so small parts cannot
 * crowd out a large one.
 */
export function* shareOf(commit, secondsLeft, parts = partsOf()) {
  const rank = ({ name }) => createHash('sha256').update(`${commit} ${name}`).digest('hex')
  const isFixed = part => FIXED_FILES.includes(part.file)
  yield* parts.filter(isFixed)
  const eligible = parts.filter(part => part.seconds !== undefined && !isFixed(part))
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
      throw new Error(`ASHLAR_LONG_SHARE: "${file}" is not a file with long tests`)
    return named
  })
}
