/** After real power failures, an empty `heal info` means that the bricks agree and have all synced changes. */

import {
  diskPoolSkipReason,
  sampled,
  TestPool,
  type TestServer,
  until,
  WAIT_MS,
} from '@ashlar/testkit'
import { describe, expect, test } from 'vitest'

const TYPES = {
  replica: 'replica 3',
  arbiter: 'replica 3 arbiter 1',
  disperse: 'disperse 3 redundancy 1',
}
const VOLUMES = Object.keys(TYPES)
const TEST_MS = 400_000

/** Three servers with one volume of each type. */
async function form(pool: TestPool) {
  const servers = (await pool.form(3)) as [TestServer, TestServer, TestServer]
  for (const [name, type] of Object.entries(TYPES)) {
    await servers[0].gluster(`volume create ${name} ${type} server{1,2,3}:/data/${name} force`)
    await servers[0].gluster(`volume start ${name}`)
  }
  return servers
}

async function healed(server: TestServer) {
  for (const name of VOLUMES) await server.healed(name)
}

async function newClient(pool: TestPool) {
  const client = await pool.client('replica', { from: 'server3' })
  await client.sh('umount /mnt')
  for (const name of VOLUMES) await client.mount(name, { at: `/mnt/${name}`, from: 'server3' })
  return client
}

function inEach(machine: TestServer, parent: string, script: string) {
  return machine.sh(
    `set -e; for v in ${VOLUMES.join(' ')}; do for d in d1 d2 d3 d4; do (mkdir -p ${parent}/$v/$d; cd ${parent}/$v/$d; ${script}); done; done`,
  )
}

const treeOf = (machine: TestServer, parent: string) =>
  machine.sh(`cd ${parent}; find */d? -printf '%p %m\\n' | sort`)

describe.skipIf(diskPoolSkipReason() !== undefined)('power failures', { timeout: TEST_MS }, () => {
  test.each(sampled(['btrfs'], ['xfs', 'ext4', 'btrfs'] as const))(
    'of one server lose no name and no heal on %s',
    async fileSystem => {
      await using pool = await TestPool.create({ fileSystem })
      const [one, two] = await form(pool)
      let client = await newClient(pool)
      const cutAndCompare = async () => {
        const expected = await treeOf(one, '/data')
        await pool.pullPlug(two)
        await two.boot()
        await healed(one)
        client = await newClient(pool)
        expect(await treeOf(two, '/data')).toBe(expected)
        expect(await treeOf(client, '/mnt')).toBe(expected)
      }
      await inEach(
        client,
        '/mnt',
        'for f in old gone mode config config.new; do echo $f > $f; done; sync *',
      )
      await until(
        'the post-ops, which sync the disks, have run',
        WAIT_MS,
        async () =>
          (await two.sh("find /data/*/.glusterfs/indices/{dirty,xattrop} -name '????????-*'")) ===
          '',
      )
      await two.flush()
      // The syncs of disperse would also store the changes of the other volumes, so it goes first.
      for (const name of VOLUMES.toReversed()) {
        await client.sh(
          `set -e; for d in /mnt/${name}/d?; do cd $d; mv old new; mv config.new config; rm gone; mkdir sub; chmod 600 mode; [ ${name} != disperse ] || sync . mode sub; done`,
        )
      }
      await cutAndCompare()
      expect(await client.sh('cat /mnt/*/d?/config | uniq')).toBe('config.new\n')

      await two.shutDown()
      await inEach(client, '/mnt', 'mkdir missed; ln -s missed link; chmod 700 .; sync .')
      await two.boot()
      await healed(one)
      await cutAndCompare()
    },
  )

  test('keep the handles of new, renamed and half-deleted entries on btrfs', async () => {
    await using pool = await TestPool.create({ fileSystem: 'btrfs' })
    const server = pool.server(1)
    await server.boot()
    // glusterd makes a subvolume only of a brick whose directory it creates.
    await server.sh('mkdir -p /data/plain/brick')
    const bricks = '/data/subvolume /data/plain/brick'
    await server.gluster(
      `volume create gv0 replica 2 ${bricks.replaceAll('/data', 'server1:$&')} force`,
    )
    await server.gluster('volume set gv0 cluster.self-heal-daemon off')
    await server.gluster('volume start gv0')
    await server.mount('gv0')
    await server.sh('mkdir /mnt/kept; ln -s 1 /mnt/kept/deleted')
    await server.flush()
    await server.sh('mkdir -p /mnt/old/inner')
    await server.flush()
    await server.sh(`rm /mnt/kept/deleted; for b in ${bricks}; do sync $b/.glusterfs/??/??; done`)
    // No writes: their post-ops would sync the whole file system.
    await server.sh(`cd /mnt; mkdir -p new/$'\\xff\\n'/{1..40}; touch new/{1..5}; ln -s 1 new/link
      mv old moved; sync . new/*/*`)
    await pool.pullPlug(server)
    await server.boot()
    await until('the bricks run', WAIT_MS, async () => (await server.online('gv0')).every(Boolean))
    for (const brick of bricks.split(' ')) {
      const inodes = (command: string) => server.sh(`cd ${brick}; ${command} | sort`)
      const named = await inodes("find . -path ./.glusterfs -prune -o -type d -printf '%i\\n'")
      expect(await inodes('find new kept ! -type d -printf "%n\\n"')).toBe('2\n'.repeat(7))
      expect(named.trim().split('\n')).toHaveLength(46)
      expect(await inodes("find -L .glusterfs/??/??/* -maxdepth 0 -type d -printf '%i\\n'")).toBe(
        named,
      )
    }
  })

  test('hide no directory that only one subvolume has kept', async () => {
    await using pool = await TestPool.create({ fileSystem: 'xfs' })
    const server = pool.server(1)
    await server.boot()
    await server.gluster('volume create gv0 server1:/data/0 server1:/data/1 server1:/data/2 force')
    await server.gluster('volume start gv0')
    await server.mount('gv0')
    await server.sh(`cd /mnt; mkdir -p made/{1..20} renamed/new{1..20}; touch made/{1..20}/{a..f}
      cd /; umount /mnt`)
    await server.gluster('volume stop gv0')
    // Two bricks have lost each mkdir, and the third a rename from "old" to "new".
    await server.sh(`cd /data
      find /data/{0,2}/.glusterfs -type l -regex '.*/../../.*' -lname '../../??/??/*/[0-9]*' -delete
      rm -r /data/{0,2}/made/{1..20}
      for n in {1..20}; do
        mv 1/renamed/{new,old}$n
        handle=$(find 1/.glusterfs -lname "*/new$n")
        ln -sfT $(readlink $handle | sed s/new/old/) $handle
      done`)
    const listing = (root: string) => server.sh(`cd ${root}; find made | sort`)
    const kept = await listing('/data/1')
    await server.gluster('volume start gv0')
    await server.mount('gv0')
    expect(await listing('/mnt')).toBe(kept)
    await server.sh('ls -f /mnt/renamed')
    expect(await server.sh('ls /data/{0,2}/renamed')).not.toContain('old')
  })

  test.each(['xfs', 'btrfs'] as const)('bring back no deleted snapshot on %s', async fileSystem => {
    await using pool = await TestPool.create({ fileSystem })
    const server = pool.server(1)
    await server.boot()
    await server.gluster('volume create gv0 server1:/data/gv0 force')
    await server.gluster('volume start gv0')
    await server.gluster('snapshot create old gv0 no-timestamp')
    await server.flush()
    await server.gluster('snapshot delete old')
    await pool.pullPlug(server)
    await server.powerOn()
    expect(await server.sh('ls /data/gv0/.glusterfs/snapshots')).toBe('deleted\n')
  })

  test.each(['conv=fdatasync', 'oflag=dsync'])(
    'keep the blame for a degraded write with %s',
    async how => {
      await using pool = await TestPool.create({ fileSystem: 'ext4' })
      const [one, two, three] = await form(pool)
      let client = await newClient(pool)
      await inEach(client, '/mnt', 'printf "old%4093s" "" > f; sync f .')
      // One volume at a time, since one commit of the disk would store the blame of all.
      for (const name of VOLUMES) {
        await one.shutDown()
        await Promise.all([two.flush(), three.flush()])
        await client.sh(
          `set -e; for f in /mnt/${name}/d?/f; do printf new | dd of=$f conv=notrunc ${how} status=none; done`,
        )
        await pool.pullPlug(two, three, client)
        await Promise.all([one, two, three].map(server => server.boot()))
        await healed(one)
        client = await newClient(pool)
        expect(await client.sh(`head -qc3 /mnt/${name}/d?/f`)).toBe('new'.repeat(4))
        if (name !== 'disperse')
          expect(await one.sh(`head -qc3 /data/${name}/d?/f`)).toBe('new'.repeat(4))
      }
    },
  )
})
