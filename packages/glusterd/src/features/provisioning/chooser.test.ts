import * as fc from 'fast-check'
import { expect, test } from 'vitest'
import { bytesPerBrick, chooseStorage, meetsDemand } from './chooser.ts'
import { shapeOf, subvolumesOf } from './shape.ts'

/** The available bytes of each file system of each server. */
function candidates(servers: number[][]) {
  return servers.flatMap((disks, server) =>
    disks.map((availableBytes, disk) => ({
      serverId: `s${server}`,
      filesystem: `s${server}/${disk}`,
      availableBytes,
    })),
  )
}

test('finds a placement exactly if there is one, with each set on different servers', async () => {
  const disks = fc.array(fc.integer({ min: 0, max: 100 }), { minLength: 1, maxLength: 3 })
  const servers = fc.array(disks, { minLength: 1, maxLength: 6 })
  const counts = fc.tuple(fc.integer({ min: 2, max: 4 }), fc.integer({ min: 1, max: 4 }))
  const property = fc.property(
    servers,
    counts,
    fc.integer({ min: 1, max: 200 }),
    (pool, [replica, sets], sizeBytes) => {
      const demand = { shape: { replica }, subvolumes: { min: sets, max: sets }, sizeBytes }
      const chosen = chooseStorage(candidates(pool), { ...demand, present: [] })
      const bytes = bytesPerBrick(demand.shape, sets, sizeBytes)
      // A server can take at most one brick of each set.
      const slots = pool.map(each => each.reduce((sum, room) => sum + Math.floor(room / bytes), 0))
      const places = slots.reduce((sum, count) => sum + Math.min(count, sets), 0)
      expect(chosen?.length).toBe(places >= sets * replica ? sets * replica : undefined)
      for (const [index, brick] of chosen?.entries() ?? []) {
        const set = chosen!.slice(index - (index % replica), index)
        expect(set.map(each => each.serverId)).not.toContain(brick.serverId)
        const sharers = chosen!.filter(each => each.filesystem === brick.filesystem)
        expect(sharers.length * bytes).toBeLessThanOrEqual(brick.availableBytes)
      }
    },
  )
  await fc.assert(property, { seed: 37, numRuns: 300 })
})

test('takes the fewest subvolumes, and file systems that the volume does not use yet', () => {
  const present = [{ serverId: 's0', filesystem: 's0/0' }]
  const demand = { shape: {}, subvolumes: { min: 1, max: Infinity }, sizeBytes: 150, present }
  const chosen = chooseStorage(candidates([[100, 80], [90]]), demand)
  expect(chosen?.map(each => each.filesystem)).toEqual(['s1/0', 's0/1'])
})

test('puts an arbiter on a server that is too small for data', () => {
  const shape = { replica: 3, arbiter: 1 }
  const demand = { shape, subvolumes: { min: 1, max: 1 }, sizeBytes: 640, present: [] }
  const chosen = chooseStorage(candidates([[10], [700], [800]]), demand)
  expect(chosen?.map(each => each.serverId)).toEqual(['s2', 's1', 's0'])
})

test('rejects counts that do not fit the type', () => {
  expect(shapeOf({ type: 'disperse', disperse: 6 })).toEqual({ disperse: 6, redundancy: 2 })
  expect(() => shapeOf({ type: 'disperse', replica: 3 })).toThrow('no replica count')
  expect(() => shapeOf({ type: 'disperse', disperse: 4, redundancy: 2 })).toThrow('more than 4')
  expect(() => shapeOf({ type: 'replicate', replica: 2, arbiter: 1 })).toThrow('replica 3')
  expect(() => subvolumesOf('replicate', 2)).toThrow('one subvolume')
  expect(() => subvolumesOf('distributed-stripe', 1)).toThrow('two or more')
})

test('a reviewed choice holds while it has the room, whole sets, and different servers in each', () => {
  const [a, b, c] = candidates([[64], [64], [1]])
  const shape = { replica: 3, arbiter: 1 }
  const demand = { shape, subvolumes: { min: 1, max: 2 }, sizeBytes: 64 }
  expect(meetsDemand([a, b, c], demand)).toBe(true)
  expect(meetsDemand([a, b, c, b, a, c], demand)).toBe(true)
  expect(meetsDemand([a, b, c, b, a, c], { ...demand, sizeBytes: 66 })).toBe(false)
  expect(meetsDemand([a, c, b], demand)).toBe(false)
  expect(meetsDemand([a, b], demand)).toBe(false)
  expect(meetsDemand([a, b, a], { ...demand, sizeBytes: 1 })).toBe(false)
})
