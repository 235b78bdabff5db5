import * as fc from 'fast-check'
import { expect, test } from 'vitest'
import { isFork, type Lineage, withCommit } from './lineage.ts'

/** Appends commits. A step above 1 leaves a gap, as the commits of an earlier release do. */
function extended(base: Lineage | undefined, branch: string, steps: readonly number[]) {
  return steps.reduce((lineage, step) => {
    const generation = (lineage?.generation ?? 0) + step
    return withCommit(lineage, generation, `${branch}${generation}`.padEnd(6, '-'))
  }, base)
}

const ones = (minLength: number) =>
  fc.integer({ min: minLength, max: 999 }).map(length => Array<number>(length).fill(1))
const gapped = fc.array(fc.integer({ min: 1, max: 700 }), { maxLength: 8 })

test('two branches are a fork, however far each has come', async () => {
  const property = fc.property(ones(0), ones(1), ones(1), (shared, left, right) => {
    const base = extended(undefined, 's', shared)
    expect(isFork(extended(base, 'l', left), extended(base, 'r', right))).toBe(true)
  })
  await fc.assert(property, { seed: 1, numRuns: 50 })
})

test('a copy that is merely behind is no fork, also across gaps and beyond the window', async () => {
  const property = fc.property(gapped, gapped, (shared, later) => {
    const base = extended(undefined, 's', shared)
    const ahead = extended(base, 's', later)
    expect([isFork(base, ahead), isFork(ahead, base)]).toEqual([false, false])
  })
  await fc.assert(property, { seed: 1 })
})
