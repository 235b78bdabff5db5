/** When an unchanged version proves the kernel's pages current. */

import { Iatt, systemClock } from '@ashlar/core'
import { expect, test } from 'vitest'
import { KernelCache } from './kernel-cache.ts'
import { NodeCache } from './node-cache.ts'

test('an old version proves nothing after a notified change, which a mapping may have read', () => {
  const kernel = new KernelCache({ clock: systemClock, env: {}, validatesPages: true })
  const [cache, stat] = [new NodeCache(), new Iatt()]
  cache.setAttributes(stat, 0)
  const confirmTwice = () => [kernel.confirmPages(cache, stat), kernel.confirmPages(cache, stat)]
  expect(confirmTwice()).toEqual([false, true])
  cache.watchEnded = true
  expect(confirmTwice()).toEqual([false, true])
})
