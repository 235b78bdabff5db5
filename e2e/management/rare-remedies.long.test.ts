/** The remedies that health prints for upgrades, takeovers, damage and shared disks. remedies.long.test.ts has the common ones. */

import {
  diskPoolSkipReason,
  TestPool,
  type TestServer,
  until,
  WAIT_MS,
  workThroughStall,
} from '@ashlar/testkit'
import { afterAll, afterEach, beforeAll, describe, expect, test } from 'vitest'
import { Operator } from '../support/operator.ts'

const TEST_MS = 240_000
const isSkipped = diskPoolSkipReason() !== undefined

describe.skipIf(isSkipped)('on one server, the remedy', { timeout: TEST_MS }, () => {
  let pool: TestPool
  let server: TestServer
  let operator: Operator
  beforeAll(async () => {
    pool = await TestPool.create()
    server = pool.server(1)
    await server.boot()
    operator = new Operator(pool, server)
    await server.sh(`truncate -s 400M ${server.disk}/disk.img; mkfs.xfs -q ${server.disk}/disk.img
      mkdir /data/disk; mount -o loop ${server.disk}/disk.img /data/disk
      for name in a b; do
        gluster volume create $name server1:/data/disk/$name; gluster volume start $name
      done`)
  }, TEST_MS)
  afterEach(() => operator.healthy(), TEST_MS)
  afterAll(() => pool?.[Symbol.asyncDispose]())

  /** As GlusterFS could have stored it. */
  async function storeOption(line: string) {
    await server.stopGlusterd()
    await server.sh(`echo '${line}' >> /var/lib/glusterd/vols/a/info`)
    await server.startGlusterd()
  }

  test('resets an option that a brick rejects', async () => {
    await storeOption('server.root-squash=abc')
    await operator.follow(/has rejected the volfile/, { OPTION: 'server.root-squash' })
  })

  test('turns off an option with which the volume cannot be served', async () => {
    await storeOption('features.worm=on\nfeatures.shard=on')
    await operator.follow(/cannot be served/)
  })

  test("frees a disk that another volume's snapshots fill", async () => {
    await server.mount('b')
    await server.sh(`dd if=/dev/zero of=/mnt/export bs=1M count=200 conv=fsync status=none
      gluster snapshot create held b no-timestamp; rm /mnt/export`)
    // The watcher's pass after the deletion comes too early to see the disk filling.
    await operator.healthy()
    await server.sh('! dd if=/dev/zero of=/mnt/work bs=1M count=200 conv=fsync status=none')
    expect(await operator.problem(/% full/)).toMatch(/^\w+: .* of volume b .* It holds 1 snapshot/)
    await operator.problem(/Deleting it frees 200/)
    expect((await server.gluster('pool health')).match(/^(Critical|Warning):/gm)).toHaveLength(1)
    await operator.follow(/% full/)
    await server.sh('umount /mnt')
  })

  test('starts a brick on a repaired disk, which the snapshot of a stopped volume has released', async () => {
    await server.sh(`gluster volume set a storage.health-check-interval 2
      gluster snapshot create active b no-timestamp; gluster snapshot activate active
      gluster --mode=script volume stop b; xfs_io -x -c shutdown /data/disk`)
    await operator.problem(/its disk/)
    await until('the disk is released', WAIT_MS, () => server.sh('umount /data/disk; echo done'))
    await server.sh(`mount -o loop ${server.disk}/disk.img /data/disk`)
    await operator.follow(/its disk/)
  })
})

describe.skipIf(isSkipped)('in a pool, the remedy', { timeout: TEST_MS }, () => {
  let pool: TestPool
  let one: TestServer
  let two: TestServer
  let client: TestServer
  let operator: Operator
  beforeAll(async () => {
    pool = await TestPool.create()
    ;[one, two] = (await pool.form(3)) as [TestServer, TestServer]
    operator = new Operator(pool, one)
    await one.settled(3, 3)
    await one.sh(
      'gluster volume create gv0 replica 3 server{1,2,3}:/data/gv0; gluster volume start gv0',
    )
    client = await pool.client('gv0')
  }, TEST_MS)
  afterEach(() => operator.healthy(), TEST_MS)
  afterAll(() => pool?.[Symbol.asyncDispose]())

  test('restarts the processes of an earlier build', async () => {
    await two.sh(`printf later > /run/BUILD
      mount --bind /run/BUILD ${two.programs}/../packages/cli/programs/BUILD`)
    await operator.follow(/glusterd of server2 runs other code/)
    await operator.follow(/these run other code/)
    await until('the restart ends', TEST_MS, async () =>
      (await one.gluster('pool restart status')).startsWith('pool restart: completed'),
    )
  })

  test('starts a self-heal daemon that could not start', async () => {
    const log = '/var/log/glusterfs/glustershd.log'
    await two.sh(`rm ${log}; mkdir ${log}; kill -KILL $(cat /run/gluster/shd/gv0/*.pid)`)
    const problem = await operator.problem(/self-heal daemon of server2 is not running/)
    await two.sh(`rmdir ${log}`)
    await operator.run(problem)
  })

  test('repairs what a check has found', async () => {
    await client.sh('echo content > /mnt/file; sync /mnt/file')
    await two.sh('rm /data/gv0/file')
    await one.attempt('--wait volume check gv0')
    await operator.follow(/The last check/)
    await until('the repair', TEST_MS, () => two.sh('cat /data/gv0/file'))
  })

  test('repairs a file that does not match its signature', async () => {
    await one.sh(`gluster volume bitrot gv0 enable; gluster volume bitrot gv0 signing-time 1
      gluster volume heal gv0 disable`)
    await until('the signature', TEST_MS, () =>
      two.sh('getfattr --absolute-names -n trusted.bit-rot.signature /data/gv0/file'),
    )
    await two.sh('printf rot | dd of=/data/gv0/file conv=notrunc status=none')
    await one.gluster('volume bitrot gv0 scrub ondemand')
    await operator.follow(/does not match its signature/)
    await until('the repair', TEST_MS, () => two.sh('grep content /data/gv0/file'))
    await one.gluster('volume heal gv0 enable')
  })

  test('replaces a brick that keeps dropping out', async () => {
    for (let round = 0; round < 2; round++) {
      await workThroughStall('cable', 'gv0', client, two)
      await one.healed('gv0')
    }
    await operator.follow(/keeps dropping out/, { 'NEW-BRICK': 'server2:/data/new' })
  })

  test('does without a lost server that has a stopped volume, and one without replicas', async () => {
    await one.sh(`gluster volume create idle replica 3 server{1,2,3}:/data/idle
      gluster volume create plain server{1,3}:/data/plain; gluster volume start plain
      gluster snapshot create whole plain no-timestamp`)
    await pool.pullPlug(pool.server(3))
    for (const brick of ['server1:/data/first', 'server1:/data/second'])
      await operator.follow(/Server server3/, {
        label: 'If it is lost for good',
        'NEW-BRICK': brick,
      })
    await operator.follow(/Server server3/, {
      label: 'To give up the files of plain that were on it',
    })
    await operator.follow(/has no bricks/)
    await operator.follow(/Snapshot whole lacks files/)
  })

  test('turns on secure-access where it is missing', async () => {
    const pem = await one.sh(
      'openssl req -x509 -newkey rsa:2048 -nodes -subj /CN=server -days 365 -keyout - 2>/dev/null',
    )
    for (const server of [one, two])
      await server.sh(`mount -t tmpfs tmpfs /usr/lib/ssl
        for suffix in key pem ca; do echo '${pem}' > /usr/lib/ssl/glusterfs.$suffix; done`)
    await one.stopGlusterd()
    await one.sh('touch /var/lib/glusterd/secure-access')
    await one.startGlusterd()
    await operator.follow(/secure-access is in effect on server1, but not on server2/)
  })
})
