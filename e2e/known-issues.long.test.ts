/**
 * Strict tests of faults in docs/known-issues.md that other tests tolerate. The hooks build the situation, so
 * that only the assertion can be the expected failure. With the fix, drop `.fails` and the tolerance.
 */

import { existsSync } from 'node:fs'
import * as fs from 'node:fs/promises'
import { flockAsync, LOCK_EX } from '@ashlar/sys'
import { Cluster } from '@ashlar/testkit'
import { afterAll, beforeAll, describe, expect, test } from 'vitest'
import { obstacle } from './mounted.ts'

describe.skipIf(obstacle !== undefined)('known issue:', () => {
  let cluster: Cluster
  const brick = (volume: string, n: number) => `${cluster.host}:${cluster.brickPath(volume, n)}`

  beforeAll(async () => {
    cluster = await Cluster.start()
  })
  afterAll(() => cluster?.[Symbol.asyncDispose]())

  // interop/shard.long.test.ts runs QEMU without its locks.
  describe('a locked file blocks remove-brick', () => {
    let problems: unknown[]
    beforeAll(async () => {
      await cluster.volume('locked', 1, { 'cluster.min-free-disk': '1%' })
      await fs.writeFile(`${(await cluster.mount('locked')).path}/image`, 'data')
      await cluster.command('volume', 'add-brick', 'locked', brick('locked', 2), 'force')
      await using image = await fs.open(`${(await cluster.mount('locked')).path}/image`, 'r+')
      expect(await flockAsync(image.fd, LOCK_EX)).toBe(0)
      const drain = ['volume', 'remove-brick', 'locked', brick('locked', 1), 'start']
      problems = JSON.parse((await cluster.gluster('--json', '--wait', ...drain)).out).job.problems
    })
    test.fails('the file moves with its lock', () => expect(problems).toEqual([]))
  })

  // e2e/geo-replication.long.test.ts accepts such failures. The rename races with the directory's creation
  // on the new brick, so this tests for the condition of the race.
  describe('a rebalance can fail on a directory that clients rename', () => {
    beforeAll(async () => {
      await cluster.volume('grown', 1)
      const mount = await cluster.mount('grown')
      await fs.mkdir(`${mount.path}/outer/inner`, { recursive: true })
      await mount.unmount()
      await cluster.command('volume', 'add-brick', 'grown', brick('grown', 2), 'force')
    })
    test.fails('add-brick gives the new brick every directory', () =>
      expect(existsSync(`${cluster.brickPath('grown', 2)}/outer/inner`)).toBe(true))
  })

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
