/** Brick moves on every volume type under Ashlar and GlusterFS clients, and with kills at every stage. */

import { existsSync } from 'node:fs'
import { poolSkipReason, sampled, TestPool, type TestServer, until, WAIT_MS } from '@ashlar/testkit'
import { afterAll, beforeAll, describe, expect, test } from 'vitest'
import { startChurn } from '../support/churn.ts'
import { DISTRIBUTED, VOLUME_TYPES, type VolumeType } from '../support/volume-types.ts'

const GLUSTERFS = '/usr/sbin/glusterfs'
const TEST_MS = 300_000

describe.skipIf(poolSkipReason() !== undefined)('brick moves', () => {
  let pool: TestPool
  let one: TestServer
  let two: TestServer
  beforeAll(async () => {
    pool = await TestPool.create()
    ;[one, two] = (await pool.form(2)) as [TestServer, TestServer]
    await one.sh('mkdir -p /mnt/a /mnt/g')
  })
  afterAll(() => pool?.[Symbol.asyncDispose]())

  const mount = (name: string, at: string, program = 'glusterfs') =>
    one.sh(`umount -l ${at} 2>/dev/null || true; ${program} -s server1 --volfile-id ${name} ${at}`)
  const kill = (server: TestServer, volume: string, brick: string) =>
    server.sh(`kill -9 $(cat /run/gluster/vols/${volume}/*-data-${volume}-${brick}.pid)`)

  /** The first brick is on server2, and moves to server1. */
  async function create(name: string, { shape, bricks }: VolumeType) {
    const places = Array.from(
      { length: bricks },
      (_, n) => `server${2 - (n % 2)}:/data/${name}-${n}`,
    )
    await one.gluster(`volume create ${name} ${shape.join(' ')} ${places.join(' ')} force`)
    await one.gluster(`volume start ${name}`)
    await mount(name, '/mnt/a')
    return `volume replace-brick ${name} ${places[0]} server1:/data/${name}-new`
  }

  test.each(sampled(['distributed', 'dispersed', 'striped-replicated'], VOLUME_TYPES))(
    '$name: moves a brick, then renames the volume',
    async type => {
      const { name } = type
      const move = await create(name, type)
      const churns = [startChurn(one, '/mnt/a', 'ashlar')]
      if (existsSync(GLUSTERFS) && !name.includes('striped')) {
        // Otherwise that client can leave a directory outdated without a mark (docs/moving-from-glusterfs.md).
        if (name.includes('dispersed'))
          await one.gluster(`volume set ${name} disperse.optimistic-change-log off`)
        await mount(name, '/mnt/g', GLUSTERFS)
        churns.push(startChurn(one, '/mnt/g', 'glusterfs'))
      }
      const progress = () => Promise.all(churns.map(churn => churn.progress()))
      await progress()
      await one.gluster(`--wait ${move} start force`)
      await progress()
      await one.gluster(`${move} commit`)
      await two.sh(`rm -r /data/${name}-0`)
      await progress()
      for (const churn of churns) expect(await churn.stop()).toEqual([])
      await one.sh('umount /mnt/a; umount /mnt/g || true')

      await one.gluster(`volume stop ${name}`)
      await two.gluster(`volume rename ${name} renamed`)
      await one.gluster('volume start renamed')
      if (/replicated|dispersed/.test(name)) {
        await one.gluster('volume heal renamed')
        await one.healed('renamed')
        // Now the moved brick is indispensable.
        await one.sh(`kill -9 $(cat /run/gluster/vols/renamed/*-data-${name}-1.pid)`)
      }
      await mount('renamed', '/mnt/a')
      for (const churn of churns) await churn.verify('/mnt/a')
      await one.sh('umount /mnt/a')
      await one.gluster('volume stop renamed')
      await one.gluster('volume delete renamed')
    },
    TEST_MS,
  )

  // The strict form of the option that is switched off above.
  describe.skipIf(!existsSync(GLUSTERFS))("limit of GlusterFS's disperse client:", () => {
    let pending: string
    beforeAll(async () => {
      await create('lost', VOLUME_TYPES.find(({ name }) => name === 'dispersed')!)
      await one.sh('mkdir /mnt/a/d; umount /mnt/a')
      await one.gluster('volume heal lost disable')
      await one.gluster('volume set lost disperse.other-eager-lock-timeout 10')
      await mount('lost', '/mnt/g', GLUSTERFS)
      const version = (server: TestServer, brick: number) =>
        server.sh(
          `getfattr -e hex -n trusted.ec.version /data/lost-${brick}/d 2>&1 | grep = || true`,
        )
      // The client updates the version only when it releases its eager lock.
      await one.sh(
        'ln -s target /mnt/g/d/link; kill -STOP $(cat /run/gluster/vols/lost/*-data-lost-1.pid)',
      )
      await until(
        'the version differs',
        WAIT_MS,
        async () => (await version(one, 1)) !== (await version(two, 0)),
      )
      await kill(one, 'lost', '1')
      pending = await one.gluster('volume heal lost info')
      await one.sh('umount /mnt/g')
      await one.gluster('volume stop lost')
    }, TEST_MS)
    test.fails('heal info lists a directory whose brick has missed its new version', () =>
      expect(pending).toMatch(/^\/d\b/m))
  })

  test(
    'survives the death of either brick and either glusterd',
    async () => {
      const move = await create('k', DISTRIBUTED)
      await one.sh('for n in 1 2 3 4 5 6; do head -c 20M /dev/urandom > /mnt/a/large$n; done')
      const sums = await one.sh('cd /mnt/a; md5sum large*')
      const churn = startChurn(one, '/mnt/a', 'work')
      await one.gluster(`${move} start force`)
      for (const [server, brick] of [
        [one, 'new'],
        [two, '0'],
      ] as const) {
        await kill(server, 'k', brick)
        expect((await one.attempt(`${move} commit`)).status).toBe(1)
        await churn.progress()
        await one.gluster(`--wait ${move} start`)
      }
      for (const server of [one, two]) {
        await server.stopGlusterd('KILL')
        await churn.progress()
        await server.startGlusterd()
      }

      // The commit's glusterd dies just after the seal, and then the source does.
      const complete = () =>
        until('the copy is complete', WAIT_MS, async () =>
          (await one.gluster(`${move} status`)).includes('Migration complete'),
        )
      await complete()
      const commit = two.attempt(`${move} commit`)
      await one.sh('while [ -e /data/k-new/.glusterfs/incoming.json ]; do :; done')
      await two.stopGlusterd('KILL')
      expect((await commit).status).not.toBe(0)
      await kill(two, 'k', '0')
      await two.startGlusterd()
      await complete()
      await churn.progress()
      await one.gluster(`${move} commit`)
      await two.sh('rm -r /data/k-0')
      await churn.progress()
      await churn.stop()
      await mount('k', '/mnt/a')
      await churn.verify('/mnt/a')
      expect(await one.sh('cd /mnt/a; md5sum large*')).toBe(sums)
    },
    TEST_MS,
  )

  test(
    'fails on a full destination, and aborts without a trace',
    async () => {
      const move = (await create('full', DISTRIBUTED)).replace(
        '/data/full-new',
        '/data/small/brick',
      )
      await one.sh(`mkdir /data/small; mount -t tmpfs -o size=2m tmpfs /data/small
        for n in 1 2 3 4 5 6 7 8; do head -c 3M /dev/urandom > /mnt/a/large$n; done`)
      const outcome = await one.attempt(`--wait ${move} start`)
      expect(outcome).toMatchObject({ status: 1, err: expect.stringMatching(/No space left|full/) })
      expect((await one.attempt(`${move} commit`)).err).toContain('Migration is not complete')
      await one.gluster(`${move} abort`)
      expect(await one.sh('ls -A /data/small')).toBe('')
    },
    TEST_MS,
  )

  test(
    'keeps pending heals across a move and a rename',
    async () => {
      const move = await create('p', { ...DISTRIBUTED, shape: ['replica', '2'] })
      await one.gluster('volume heal p disable')
      await kill(one, 'p', '1')
      await one.sh('mkdir /mnt/a/d; echo missed > /mnt/a/d/file; umount /mnt/a')
      await one.gluster(`--wait ${move} start force`)
      expect((await one.attempt(`${move} commit`)).err).toContain('/data/p-1 is down')
      await one.gluster('volume start p force')
      await one.gluster(`${move} commit`)
      expect((await one.attempt('volume rename p q')).err).toContain('must be stopped')
      await one.gluster('volume stop p')
      expect((await one.attempt('volume rename p p')).err).toContain('already exists')
      await one.gluster('volume rename p q')
      await one.gluster('volume start q')
      expect(await one.gluster('volume heal q info')).toContain('/d/file')
      await one.gluster('volume heal q enable')
      await one.healed('q')
      expect(await one.sh('cat /data/p-1/d/file')).toBe('missed\n')
      await one.gluster('volume add-brick q replica 3 server2:/data/p-2 force')
      await one.healed('q')
      expect(await two.sh('cat /data/p-2/d/file')).toBe('missed\n')
    },
    TEST_MS,
  )
})
