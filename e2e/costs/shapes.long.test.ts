// V8 gives objects of one shape one hidden class, and code that meets few of them is fast. Operations that made new
// ones took a tenth to a fifth longer.
import { createReadStream, mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { createInterface } from 'node:readline'
import { succeed } from '@ashlar/testkit'
import { expect, test } from 'vitest'

const ROUNDS = 150
/** Fields of a line that V8 logs of a new hidden class: where the code is that made it, and what it added. */
const [KIND, LINE, COLUMN, ADDED] = [1, 6, 7, 9]

/** How often each property was added to make a new hidden class, by its line and column. */
async function additionsIn(rounds: number): Promise<Map<string, number>> {
  const directory = mkdtempSync(join(tmpdir(), 'ashlar-shapes-'))
  const counts = new Map<string, number>()
  try {
    const log = join(directory, 'v8.log')
    const program = join(import.meta.dirname, '../support/shapes.mjs')
    const flags = ['--log-maps', '--no-logfile-per-isolate', `--logfile=${log}`]
    await succeed(process.execPath, [...flags, program, String(rounds)])
    for await (const line of createInterface({ input: createReadStream(log) })) {
      const fields = line.split(',')
      if (fields[0] !== 'map' || fields[KIND] !== 'Transition') continue
      const place = `${fields[ADDED]} at ${fields[LINE]}:${fields[COLUMN]}`
      counts.set(place, (counts.get(place) ?? 0) + 1)
    }
  } finally {
    rmSync(directory, { recursive: true })
  }
  expect(counts.size, 'V8 has logged hidden classes').toBeGreaterThan(100)
  return counts
}

test('operations make no new hidden classes', { timeout: 120_000 }, async () => {
  // Node makes one for each module that it loads.
  const atStart = await additionsIn(0)
  const inEveryRound = [...(await additionsIn(ROUNDS))].filter(
    ([place, count]) => count - (atStart.get(place) ?? 0) >= ROUNDS,
  )
  expect(inEveryRound).toEqual([])
})
