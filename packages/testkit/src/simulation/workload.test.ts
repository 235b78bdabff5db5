import { gfidText } from '@ashlar/core'
import { expect, it, vi } from 'vitest'
import { SeededRandom } from '../seeded-random.ts'
import { memoryStorage } from '../memory/index.ts'
import { good, TestVolume } from '../test-volume.ts'
import { EMPTY, History, nameRegister } from './history.ts'
import { Workload } from './workload.ts'

/** Picks the values that a test has given it. */
class ScriptedRandom extends SeededRandom {
  readonly #picks: string[]

  constructor(...picks: string[]) {
    super(1, 'loaded')
    this.#picks = picks
  }

  override chance(): boolean {
    return false
  }

  override pick<T>(): T {
    return this.#picks.shift() as T
  }
}

// Found by simulation: a file that had been renamed was told as lost.
it('attributes a rename to the directory in which it ran', async () => {
  const volume = await TestVolume.start({
    volfile: 'volume m\n  type testing/memory\nend-volume\n',
    definitions: [memoryStorage],
  })
  for (const path of ['/p', '/q']) good(await volume.mkdir(path))
  const { gfid } = await volume.write('/p/a', 'text')
  const directory = gfidText((await volume.inode('/p')).gfid)
  const workload = new Workload({
    client: { name: 'client-0', life: 1, up: true, volume },
    history: new History(() => 0),
    rng: new ScriptedRandom('/q', 'a', '/q', 'b'),
    operations: 0,
    complete: true,
    manner: 'calm',
  })
  await workload.done
  // Another client puts a directory there between two walks.
  vi.spyOn(volume, 'inode').mockImplementationOnce(async path => {
    const before = await volume.inode(path)
    good(await volume.rename('/p', '/q'))
    return before
  })
  const operation = new History(() => 0).begin('client-0', '')
  await workload.rename(operation)
  expect(operation.errno).toBe(0)
  expect([...operation.writes]).toEqual([
    [nameRegister(directory, 'a'), EMPTY],
    [nameRegister(directory, 'b'), gfidText(gfid)],
  ])
  await volume.stop()
})
