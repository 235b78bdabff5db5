// V8 gives objects of one shape one hidden class, and code that meets few of them is fast. `{ ...old, added }` makes a new
// one each time (Node 20), `{ added, ...old }` does not: the operations of a volume took a tenth to a fifth longer by that.
import { createReadStream, mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { createInterface } from 'node:readline'
import { succeed } from '@ashlar/testkit'
import { expect, test } from 'vitest'

const ROUNDS = 150
/** Fields of a line that V8 logs of a new hidden class: where the code is that made it, and what it added. */
const [KIND, LINE, COLUMN, ADDED] = [1, 6, 7, 9]

/** Properties that were added to make a hidden class of its own in every round, with line and column. */
async function addedAlways(log: string): Promise<string[]> {
  const counts = new Map<string, number>()
  for await (const line of createInterface({ input: createReadStream(log) })) {
    const fields = line.split(',')
    if (fields[0] !== 'map' || fields[KIND] !== 'Transition') continue
    const place = `${fields[ADDED]} at ${fields[LINE]}:${fields[COLUMN]}`
    counts.set(place, (counts.get(place) ?? 0) + 1)
  }
  expect(counts.size, 'V8 has logged hidden classes').toBeGreaterThan(100)
  return [...counts].filter(([, count]) => count >= ROUNDS).map(([place]) => place)
}

test('operations make no new hidden classes', { timeout: 120_000 }, async () => {
  const directory = mkdtempSync(join(tmpdir(), 'ashlar-shapes-'))
  try {
    const log = join(directory, 'v8.log')
    const program = join(import.meta.dirname, 'shapes.mjs')
    const flags = ['--log-maps', '--no-logfile-per-isolate', `--logfile=${log}`]
    await succeed(process.execPath, [...flags, program, String(ROUNDS)])
    expect(await addedAlways(log)).toEqual([])
  } finally {
    rmSync(directory, { recursive: true })
  }
})
