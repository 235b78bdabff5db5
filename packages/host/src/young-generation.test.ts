import { execFileSync } from 'node:child_process'
import { expect, test } from 'vitest'

/** The flags apply to a whole process, so each run gets its own. */
function youngMiB(isBounded: boolean): number {
  const script = `
    import { getHeapSpaceStatistics } from 'node:v8'
    import { boundYoungGeneration } from '${new URL('../dist/young-generation.js', import.meta.url).href}'
    if (${isBounded}) boundYoungGeneration()
    const kept = []
    let peak = 0
    for (let turn = 0; turn < 1000; turn++) {
      kept[turn % 20] = Array.from({ length: 4000 }, (_, n) => ({ n }))
      await new Promise(setImmediate)
      peak = Math.max(peak, getHeapSpaceStatistics().find(each => each.space_name === 'new_space').space_size)
    }
    process.stdout.write(String(peak / 2 ** 20))`
  return Number(execFileSync(process.execPath, ['--input-type=module', '--eval', script]))
}

test('the young generation stops growing at 16 MiB', () => {
  expect(youngMiB(false)).toBeGreaterThan(16)
  expect(youngMiB(true)).toBe(16)
})
