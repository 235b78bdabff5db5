import { readFileSync } from 'node:fs'
import { describe, expect, it } from 'vitest'
import { longOnly, sized } from '../long-run.ts'
import { PACKAGES } from './bundle.ts'
import { simulateGeoReplication } from './geo/session.ts'
import { MUTANTS, mutatedSource } from './mutants/list.ts'
import { SURVIVORS } from './mutants/survivors.ts'
import { KnownFault } from './oracle/known-faults.ts'
import { SHAPE_NAMES } from './shapes.ts'
import { simulate } from './simulate.ts'

/** On a loaded machine. */
const timeout = 180_000

describe('a simulated cluster', () => {
  // `npm run simulate:ci` runs these seeds and the next ones.
  it('keeps every guarantee', { timeout }, async () => {
    for (let seed = 1; seed <= sized(1, 20); seed++)
      expect((await simulate(seed)).problems, `seed ${seed}`).toEqual([])
  })

  longOnly(it).each(SHAPE_NAMES)('keeps every guarantee of %s', { timeout }, async shape => {
    expect((await simulate(1, { shape })).problems).toEqual([])
  })

  longOnly(it)('keeps a secondary equal to its primary', { timeout }, async () => {
    for (let seed = 1; seed <= sized(1, 20); seed++)
      expect((await simulateGeoReplication(seed)).problems, `seed ${seed}`).toEqual([])
  })
})

it('has only mutants that apply', () => {
  const sourceOf = ({ file }) => readFileSync(`${PACKAGES}/${file}`, 'utf8')
  expect(MUTANTS.filter(each => mutatedSource(each, sourceOf(each)) === undefined)).toEqual([])
})

it('tolerates no fault that lacks a strict expected failure', () => {
  const tests = readFileSync(
    new URL('tests/seeds/known-issues.long.test.ts', import.meta.url),
    'utf8',
  )
  expect(Object.keys(KnownFault).filter(name => !tests.includes(`(KnownFault.${name},`))).toEqual(
    [],
  )
})

it.each(Object.entries(SURVIVORS))(
  'passes the directed test of the mutant %s',
  async (_, holds) => {
    expect(await holds()).toBe(true)
  },
)
