/** Each needless invalidation can make the kernel discard a truncated file's size, and read zeros beyond it. */

import { FakeClock } from '@ashlar/testkit'
import { expect, it, vi } from 'vitest'
import { APPLIED_MS } from './attribute-requests.ts'
import { Invalidations } from './invalidation.ts'
import { NodeCache } from './node-cache.ts'

/** Another client changes an open file during a GETATTR. */
async function withHeldInvalidation() {
  const clock = new FakeClock()
  const node = { id: 2, opened: 1, inode: { gfid: 'file' }, cache: new NodeCache() }
  const notify = vi.fn(() => 0)
  const invalidations = new Invalidations({
    clock,
    device: { isOpen: true, notifyNow: notify, notifyEach: async () => [notify()] },
    nodes: { find: () => node },
    brickWaits: () => ({ unlessStalled: work => work }),
  })
  const countAfter = async ms => {
    for (let n = 0; n < ms; n++) clock.advance(1)
    await new Promise(setImmediate)
    return notify.mock.calls.length
  }
  invalidations.attributeRequests.begin(node)
  invalidations.data(node.inode)
  expect(await countAfter(0)).toBe(0)
  invalidations.attributeRequests.end(node)
  return { invalidations, node, countAfter }
}

it('invalidates the attributes and the pages after the GETATTR', async () => {
  const { countAfter } = await withHeldInvalidation()
  expect(await countAfter(3 * APPLIED_MS)).toBe(2)
})

it('drops a held invalidation when a lock empties the cache, and does not hold the next', async () => {
  const { invalidations, node, countAfter } = await withHeldInvalidation()
  await invalidations.dataNow(node)
  invalidations.data(node.inode)
  expect([await countAfter(0), await countAfter(3 * APPLIED_MS)]).toEqual([2, 2])
})

it('also waits for the READ that follows the GETATTR, but for no third reply', async () => {
  const { invalidations, node, countAfter } = await withHeldInvalidation()
  const { attributeRequests } = invalidations
  attributeRequests.begin(node)
  expect(await countAfter(100)).toBe(0)
  attributeRequests.end(node)
  attributeRequests.begin(node)
  expect(await countAfter(3 * APPLIED_MS)).toBe(2)
})

it('waits less than half a second for a READ', async () => {
  const { invalidations, node, countAfter } = await withHeldInvalidation()
  invalidations.attributeRequests.begin(node)
  expect(await countAfter(499)).toBe(2)
})
