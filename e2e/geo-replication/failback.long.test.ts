/** A failback as a job: its check, its undo and its progress. Both volumes are in one pool. */

import * as fs from 'node:fs/promises'
import {
  Cluster,
  GeoSessionFixture,
  isAlive,
  reservePortBlock,
  signal,
  until,
  WAIT_MS,
} from '@ashlar/testkit'
import { afterAll, beforeAll, describe, expect, test } from 'vitest'
import { obstacle } from '../support/mounted.ts'

describe.skipIf(obstacle !== undefined)('a failback', { timeout: 3 * WAIT_MS }, () => {
  let cluster: Cluster
  let [forth, back] = [] as GeoSessionFixture[]
  const gluster = (words: string) => cluster.command(...words.split(' '))
  const expectJobs = (states: object) =>
    expect.poll(() => back.failbacks(), { timeout: WAIT_MS }).toMatchObject(states)

  async function expectUnchanged(): Promise<void> {
    expect(await forth.view()).toMatchObject({ state: 'paused' })
    expect(await gluster('volume info gv0')).toContain('features.read-only: off')
  }

  beforeAll(async () => {
    cluster = await Cluster.start()
    await cluster.volume('gv0', 1, { 'features.read-only': 'off' })
    await cluster.volume('gv1', 1)
    await gluster(`api enable port ${await reservePortBlock()}`)
    forth = new GeoSessionFixture({ cluster, volume: 'gv0' }, { cluster, volume: 'gv1' })
    back = new GeoSessionFixture(forth.secondary, forth.primary)
    await forth.pair()
    await forth.run('create')
    await forth.run('pause', 'force')
    await gluster('volume geo-replication gv1 promote')
    await back.pair()
  }, 2 * WAIT_MS)
  afterAll(() => cluster?.[Symbol.asyncDispose](), WAIT_MS)

  test('is refused beforehand while a set of the old primary is down', async () => {
    const pid = cluster.brickPid('gv0', 1) as number
    signal(pid, 'SIGTERM')
    await until('the brick has exited', WAIT_MS, () => !isAlive(pid))
    await expect(back.run('failback')).rejects.toThrow(/is down, and its set has no quorum/)
    expect(await back.failbacks()).toEqual({ gv1: 'failed' })
    await expectUnchanged()
    await gluster('volume start gv0 force')
  })

  test('is undone if its snapshot fails', async () => {
    await gluster('snapshot config gv0 snap-max-hard-limit 1')
    await gluster('snapshot create only gv0')
    await expect(back.run('failback')).rejects.toThrow(/No snapshot can be taken.*limit/)
    await expectJobs({ gv0: 'failed', gv1: 'failed' })
    await expectUnchanged()
    await gluster('snapshot config gv0 snap-max-hard-limit 10')
  })

  test('is undone after a crash of glusterd', async () => {
    // The stopped brick keeps the snapshot from finishing.
    const pid = cluster.brickPid('gv0', 1) as number
    signal(pid, 'SIGSTOP')
    const failed = back.run('failback', 'force').catch((error: unknown) => error)
    try {
      await expectJobs({ gv0: 'running', gv1: 'running' })
      await cluster.stopGlusterd('SIGKILL')
    } finally {
      signal(pid, 'SIGCONT')
    }
    expect(await failed).toBeInstanceOf(Error)
    await cluster.startGlusterd()
    await expectJobs({ gv0: 'failed', gv1: 'failed' })
    await expectUnchanged()
    await expect
      .poll(() => gluster('snapshot list'), { timeout: WAIT_MS })
      .not.toContain('failback')
  })

  test('completes when the old primary has the files', async () => {
    await fs.writeFile(`${(await cluster.mount('gv1')).path}/later`, 'new')
    expect(await back.run('failback', '--wait')).toContain('has been successful')
    expect(await fs.readFile(`${cluster.brickPath('gv0', 1)}/later`, 'utf8')).toBe('new')
    await expectJobs({ gv0: 'completed', gv1: 'completed' })
    expect(await forth.view()).toMatchObject({ state: 'stopped' })
  })
})
