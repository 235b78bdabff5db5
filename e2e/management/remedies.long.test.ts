/** Each problem ends when the command that health prints for it is run. The other problems are in rare-remedies and bad-week. */

import { randomUUID } from 'node:crypto'
import { diskPoolSkipReason, TestPool, type TestServer, until } from '@ashlar/testkit'
import { afterAll, afterEach, beforeAll, describe, expect, test } from 'vitest'
import { Operator } from '../support/operator.ts'

const TEST_MS = 240_000

describe.skipIf(diskPoolSkipReason() !== undefined)(
  'the remedy that health prints',
  { timeout: TEST_MS },
  () => {
    let pool: TestPool
    let one: TestServer
    let two: TestServer
    let operator: Operator
    beforeAll(async () => {
      pool = await TestPool.create()
      ;[one, two] = (await pool.form(3)) as [TestServer, TestServer]
      operator = new Operator(pool, one)
      await one.settled(3, 3)
      await one.sh(
        'gluster volume create gv0 replica 3 server{1,2,3}:/data/gv0; gluster volume start gv0',
      )
      await one.mount('gv0')
    }, TEST_MS)
    afterEach(() => operator.healthy(), TEST_MS)
    afterAll(() => pool?.[Symbol.asyncDispose]())

    const signalBrick = (signal: string, server = two, volume = 'gv0') =>
      server.sh(`kill -${signal} $(cat /run/gluster/vols/${volume}/*.pid)`)

    test('restarts a brick that has died', async () => {
      await signalBrick('KILL')
      await operator.follow(/Brick server2.* is not running/)
    })

    test('restarts a brick that hangs', async () => {
      await signalBrick('STOP')
      expect(await one.sh('timeout 18 gluster volume activity gv0 2>&1')).toMatch(
        /server2:.* does not reply[^]*server3:/,
      )
      await operator.follow(/Brick server2.* does not reply/)
    })

    test('restarts a self-heal daemon that hangs', async () => {
      await two.sh('kill -STOP $(cat /run/gluster/shd/gv0/*.pid)')
      await operator.follow(/self-heal daemon of server2 runs, but does not reply/)
    })

    test('starts a glusterd that has stopped', async () => {
      await two.stopGlusterd()
      await operator.follow(/Server server2 does not reply/)
    })

    test('ends a maintenance', async () => {
      await one.gluster('peer maintenance server2 on')
      await operator.follow(/in maintenance/)
    })

    test('starts a brick whose disk was not mounted', async () => {
      await signalBrick('KILL')
      await two.sh('mv /data/gv0 /data/away')
      await operator.problem(/is missing/)
      await two.sh('mv /data/away /data/gv0')
      await operator.follow(/Brick server2/)
    })

    test('heals onto a new disk at the same path, and at another', async () => {
      for (const label of ['For a new disk at the same path', 'For a new disk at another path']) {
        await operator.healthy()
        await signalBrick('KILL')
        await two.sh('rm -r /data/gv0')
        await operator.follow(/is missing/, { label, 'NEW-BRICK': 'server2:/data/other' })
      }
    })

    test('finishes a reset-brick', async () => {
      await one.gluster('volume reset-brick gv0 server2:/data/other start')
      await two.sh('rm -r /data/other')
      await operator.follow(/is missing/, { label: 'For a new disk at the same path' })
    })

    test('heals although self-heal was disabled', async () => {
      await one.gluster('volume heal gv0 disable')
      await one.gluster('volume reset-brick gv0 server2:/data/other start')
      await one.sh('echo late > /mnt/late; sync /mnt/late')
      await operator.follow(/stopped by reset-brick/)
      await operator.follow(/self-heal is disabled/)
    })

    test('raises a quota', async () => {
      await one.gluster('volume quota gv0 enable')
      await one.sh(`mkdir "/mnt/it's full"; head -c 2M /dev/zero > "/mnt/it's full/file"`)
      const limit = `gluster volume quota gv0 limit-usage "/it's full" 1.500MB 2>&1`
      expect(await one.sh(limit)).toContain("'1.500MB' is read as 1.5 MB")
      await operator.follow(/has reached its limit of 1.5 MiB/, { SIZE: '1GB' })
    })

    test('removes a snapshot that the pool does not know', async () => {
      await two.sh(`mkdir -p /data/other/.glusterfs/snapshots/${randomUUID()}`)
      await one.gluster('volume set gv0 user.note wakes-the-watcher')
      await operator.follow(/no record of/)
    })

    test('finishes the replacement of the authority', async () => {
      await one.sh('gluster client create web gv0; gluster --mode=script client authority replace')
      await operator.follow(/credentials of the previous authority/)
      await operator.follow(/still trust the previous authority/)
    })

    test('renews a certificate', async () => {
      await one.gluster('client renew web days 2d')
      await operator.follow(/certificate of client web/)
    })

    test('resolves a split-brain', async () => {
      await one.sh(`gluster --mode=script volume create pair replica 2 server{1,2}:/data/pair
      gluster volume start pair; gluster volume heal pair disable`)
      await one.mount('pair', { at: '/run/pair' })
      await one.sh('echo base > /run/pair/file; sync /run/pair/file')
      await signalBrick('KILL', two, 'pair')
      await one.sh('echo first >> /run/pair/file; sync /run/pair/file; umount /run/pair')
      await signalBrick('KILL', one, 'pair')
      // Without its directory the first brick stays down.
      await one.sh(`mv /data/pair /data/unplugged; gluster volume start pair force || :
      mv /data/unplugged /data/pair`)
      await one.gluster('volume serve-alone pair server2:/data/pair')
      await one.mount('pair', { at: '/run/pair' })
      await one.sh('echo second >> /run/pair/file; sync /run/pair/file; umount /run/pair')
      await one.sh('gluster volume start pair force; gluster volume heal pair enable')
      await operator.follow(/in split-brain/, { BRICK: 'server1:/data/pair', FILE: '/file' })
    })

    test('gives a full volume more bricks', async () => {
      await one.sh(`mkdir /data/small /data/large; mount -t tmpfs -o size=40m tmpfs /data/small
      mount -t tmpfs -o size=400m tmpfs /data/large
      gluster volume create small server1:/data/small/b; gluster volume start small`)
      await one.mount('small', { at: '/run/small' })
      await one.sh('for n in $(seq 37); do head -c 1M /dev/zero > /run/small/$n; done')
      await operator.follow(/9\d% full/, { 'NEW-BRICKS': 'server1:/data/large/b' })
      await until('the rebalance ends', TEST_MS, () =>
        one.gluster('--wait volume rebalance small status'),
      )
    })
  },
)
