/**
 * Strict tests of faults in docs/known-issues.md that other tests tolerate. The hooks build the situation, so
 * that only the assertion can be the expected failure. With the fix, drop `.fails` and the tolerance.
 */

import * as fs from 'node:fs/promises'
import { Cluster } from '@ashlar/testkit'
import { afterAll, beforeAll, describe, expect, test } from 'vitest'
import { obstacle } from './mounted.ts'

describe.skipIf(obstacle !== undefined)('known issue:', () => {
  let cluster: Cluster

  beforeAll(async () => {
    cluster = await Cluster.start()
  })
  afterAll(() => cluster?.[Symbol.asyncDispose]())

  // e2e/kernel-cache.long.test.ts leaves out the link count.
  describe('a replica that has missed a link or a rename can report a wrong link count', () => {
    let counts: number[]
    beforeAll(async () => {
      const options = { 'cluster.self-heal-daemon': 'off', 'cluster.read-subvolume-index': '0' }
      await cluster.volume('links', 3, options, ['replica', '3'])
      const first = await cluster.mount('links')
      for (const name of ['linked', 'old']) await fs.writeFile(`${first.path}/${name}`, 'data')
      await first.unmount()
      const words = ['--xlator-option=links-client-0.remote-subvolume=/missing']
      const writer = await cluster.mount('links', { words })
      await fs.link(`${writer.path}/linked`, `${writer.path}/second`)
      await fs.rename(`${writer.path}/old`, `${writer.path}/new`)
      const { path } = await cluster.mount('links')
      counts = [(await fs.stat(`${path}/linked`)).nlink, (await fs.stat(`${path}/new`)).nlink]
    })
    test.fails('another mount counts the links', () => expect(counts).toEqual([2, 1]))
  })
})
