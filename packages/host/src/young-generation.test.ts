import { execFileSync } from 'node:child_process'
import { expect, test } from 'vitest'

/** The flags apply to a whole process, so each run gets its own. */
function halfMiB(isBounded: boolean): number {
  const script = `
    import { getHeapSpaceStatistics } from 'node:v8'
    import { boundYoungGeneration } from '${new URL('../dist/young-generation.js', import.meta.url).href}'
    if (${isBounded}) boundYoungGeneration()
    const kept = []
    let peak = 0
    for (let turn = 0; turn < 1000; turn++) {
      kept[turn % 20] = Array.from({ length: 4000 }, (_, n) => ({ n }))
      await new Promise(setImmediate)
      const young = getHeapSpaceStatistics().find(each => each.space_name === 'new_space')
      peak = Math.max(peak, young.space_used_size + young.space_available_size)
    }
    process.stdout.write(String(Math.round(peak / 2 ** 20)))`
  return Number(execFileSync(process.execPath, ['--input-type=module', '--eval', script]))
}

test('each half of the young generation stops growing at 8 MiB', () => {
  expect(halfMiB(false)).toBeGreaterThan(8)
  expect(halfMiB(true)).toBe(8)
})
