/** One server's settings and state: glusterd.vol, IPv6, full disks, moved and removed bricks. */

import { readFileSync, writeFileSync } from 'node:fs'
import { fileURLToPath } from 'node:url'
import {
  longOnly,
  poolSkipReason,
  TestPool,
  type TestServer,
  until,
  WAIT_MS,
} from '@ashlar/testkit'
import { afterEach, beforeEach, describe, expect, test } from 'vitest'

const MOUNT = 'glusterfs -s server1 --volfile-id gv0 /mnt'

describe.skipIf(poolSkipReason() !== undefined)('a server', () => {
  let pool: TestPool
  let server: TestServer
  beforeEach(async () => {
    pool = await TestPool.create()
    server = pool.server(1)
    await server.powerOn()
  })
  afterEach(() => pool[Symbol.asyncDispose]())

  async function configure(...options: string[]) {
    await server.sh('mkdir -p /etc/glusterfs')
    const lines = [
      'volume management',
      'type mgmt/glusterd',
      ...options.map(each => `option ${each}`),
    ]
    writeFileSync(
      server.machine.path('/etc/glusterfs/glusterd.vol'),
      `${lines.join('\n')}\nend-volume\n`,
    )
  }

  async function startVolume(shape: string) {
    await server.gluster(`volume create gv0 ${shape} force`)
    await server.gluster('volume start gv0')
  }

  // The archive holds /var/lib/glusterd and /data as commit 7b3ce85 wrote them. Never regenerate it.
  test('opens the state and bricks of format 1', async () => {
    const archive = fileURLToPath(new URL('../fixtures/format-1.tar.gz', import.meta.url))
    await server.sh(`tar -xzf ${archive} --xattrs --xattrs-include='*' --numeric-owner -C /`)
    await server.startGlusterd()
    await until('the bricks run', WAIT_MS, async () => (await server.online('gv0')).every(Boolean))
    const expected = readFileSync(new URL('../fixtures/format-1.txt', import.meta.url), 'utf8')
    const listing = `gluster volume info; ${MOUNT}; cd /mnt
      find . -mindepth 1 -printf '%p %y %m %U %l\\n' | LC_ALL=C sort; cat docs/* missed; getfattr -d docs/a`
    expect(await server.sh(listing)).toBe(expected)
    // The third brick was down when this file was written.
    await server.healed('gv0')
    expect(await server.sh('cat /data/3/missed')).toBe('pending heal\n')
  })

  // The state of format 1, with each difference that a recording of GlusterFS 11.1 has shown.
  longOnly(test)('serves the state of GlusterFS 11.1, and leaves it fit to hand back', async () => {
    const archive = fileURLToPath(new URL('../fixtures/format-1.tar.gz', import.meta.url))
    const quota = [
      'volume gv0-simple-quota',
      '    type features/simple-quota',
      ...['use-backend false', 'pass-through true', 'no-distribute true'].map(
        each => `    option ${each}`,
      ),
      '    subvolumes gv0-locks',
      'end-volume',
    ].join('\\n')
    await server.sh(`tar -xzf ${archive} --xattrs --xattrs-include='*' --numeric-owner -C /
      cd /var/lib/glusterd; rm -rf pool
      sed -i s/version=.*/version=110000/ glusterd.info glusterd.upgrade
      sed -i -e /^nfs.disable=/d -e '/^brick-0=/i cluster.rmdir-optimize=on\\nsnap_plugin=' vols/gv0/info
      sed -i '/^brick-fsid=/i snap-type=' vols/gv0/bricks/*
      sed -i -e '/option send-gids/d' -e 's/subvolumes gv0-locks/subvolumes gv0-simple-quota/' \\
        -e '/^volume gv0-worm/i ${quota}\\n' vols/gv0/*.vol`)
    const stored = `cd /var/lib/glusterd; cat glusterd.info glusterd.upgrade vols/gv0/info
      grep -hv 'listen-port\\|fsid' vols/gv0/bricks/*`
    const before = await server.sh(stored)
    expect(before).toMatch(/^operating-version=110000$[^]*^snap_plugin=$[^]*^snap-type=$/m)
    await server.startGlusterd()
    await until('the bricks run', WAIT_MS, async () => (await server.online('gv0')).every(Boolean))
    expect(await server.sh(`${MOUNT}; echo new > /mnt/new; cat /mnt/missed`)).toBe('pending heal\n')
    await server.healed('gv0')
    expect(await server.sh('cat /data/3/{missed,new}')).toBe('pending heal\nnew\n')
    expect(await server.gluster('volume get all cluster.op-version')).toContain('110000')
    expect(await server.gluster('volume info gv0')).not.toContain('snap_plugin')
    await server.stopGlusterd()
    expect(await server.sh(stored)).toBe(before)
    await server.sh('test ! -e /var/lib/glusterd/pool/state.json')
  })

  // As commit e88d98c0 wrote them, killed during a rebalance. Never regenerate it.
  test('opens the state and bricks of format 2, and finishes its job', async () => {
    const archive = fileURLToPath(new URL('../fixtures/format-2.tar.gz', import.meta.url))
    await server.sh(`tar -xzf ${archive} --xattrs --xattrs-include='*' --numeric-owner -C /`)
    await server.startGlusterd()
    expect(await server.gluster('--wait volume rebalance gv0 status')).toMatch(/ 0 +0 +completed /)
    const expected = readFileSync(new URL('../fixtures/format-2.txt', import.meta.url), 'utf8')
    const listing = `gluster volume info; gluster api token list; ${MOUNT}; cd /mnt; grep -r . | LC_ALL=C sort`
    expect(await server.sh(listing)).toBe(expected)
  })

  longOnly(test)('health names a hung brick and a hung daemon until they reply again', async () => {
    await server.startGlusterd()
    await startVolume('replica 3 server1:/data/1 server1:/data/2 server1:/data/3')
    type Pool = { health: { problems: { code: string; reason: string; remedy: string }[] } }
    const problems = (count: number) =>
      until(`${count} processes are hung`, WAIT_MS, async () => {
        const { health } = await server.get<Pool>('/inventory/pool')
        const hung = health.problems.filter(({ code }) => code === 'PROCESS_HUNG')
        return hung.length === count && hung
      })
    const pids = '$(cat /run/gluster/shd/gv0/*.pid /run/gluster/vols/gv0/*-2.pid)'
    await server.sh(`kill -STOP ${pids}`)
    expect(await problems(2)).toMatchObject([
      { reason: expect.stringContaining('The self-heal daemon of') },
      {
        reason: expect.stringContaining('Brick server1:/data/2 '),
        remedy: expect.stringMatching(
          /^ssh server1 kill -KILL \d+ && gluster volume start gv0 force$/,
        ),
      },
    ])
    await server.sh(`kill -CONT ${pids}`)
    await problems(0)
  })

  longOnly(test)('its listeners are strict about certificates, strangers and secrets', async () => {
    await server.startGlusterd()
    await server.sh(`gluster api enable; cd /var/lib/glusterd
      openssl verify -x509_strict -CAfile api-ca.pem pool/api-server.pem
      openssl req -new -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=server1 -keyout /data/key -out /data/csr
      for days in 0 5; do openssl x509 -req -in /data/csr -key /data/key -days $days -out /data/cert$days; done`)
    expect((await server.attempt('api enable cert /data/cert0 key /data/key')).err).toMatch(
      /Nothing was changed.* expired on /,
    )
    await server.gluster('api enable cert /data/cert5 key /data/key')
    expect(await server.gluster('pool health')).toMatch(/Warning: .*\/data\/cert5 expires on /)

    await server.sh(
      'gluster volume create gv0 server1:/data/1 force; gluster volume set gv0 user.password hunter2',
    )
    expect(await server.gluster('--remote-host=server1 volume info')).toContain(
      'user.password: ********',
    )
    // It ends only when glusterd closes the connection.
    await server.sh(`(printf 'POST / HTTP/1.1\\r\\nx: '; while sleep 1; do printf x; done) |
      timeout 60 openssl s_client -quiet -connect server1:24008 || test $? != 124`)
  })

  longOnly(test)(
    'obeys glusterd.vol, and does not start with secure-access but no certificate',
    async () => {
      await configure(
        'transport.socket.bind-address 10.99.0.1',
        'base-port 50000',
        'max-port 50000',
      )
      await server.sh('touch /var/lib/glusterd/secure-access')
      for (const flags of ['', '--working-directory /data/elsewhere']) {
        await expect(server.startGlusterd(flags)).rejects.toThrow('secure-access requires TLS')
      }
      await server.sh(`rm /var/lib/glusterd/secure-access
      printf 'UUID=%s\\noperating-version=90000\\n' $(cat /proc/sys/kernel/random/uuid) > /var/lib/glusterd/glusterd.info`)
      await server.startGlusterd()
      await startVolume('server1:/data/1')
      expect(await server.sh("ss -ltnH | awk '{print $4}' | sort")).toBe(
        '10.99.0.1:24007\n10.99.0.1:24008\n10.99.0.1:50000\n',
      )
      expect((await server.attempt('volume set all cluster.op-version 120000')).err).toContain(
        'is 110000',
      )
      await server.gluster('volume set all cluster.op-version 100000')
      expect(await server.sh('cat /var/lib/glusterd/glusterd.info')).toContain(
        'operating-version=100000\n',
      )
    },
  )

  longOnly(test)('identifies a brick by its server and real directory', async () => {
    await server.startGlusterd()
    await server.sh(
      'mkdir -p /data/real /data/bound /data/a; ln -s real /data/link; mount --bind /data/real /data/bound',
    )
    for (const other of [
      'SERVER1:/data/real/b',
      '10.99.0.1:/data/./real//b',
      'server1:/data/link/b',
      'server1:/data/bound/b/c',
    ]) {
      const { err } = await server.attempt(`volume create gv0 server1:/data/real/b ${other} force`)
      expect(err).toContain('may be containing or be contained')
    }
    const { err } = await server.attempt(
      'volume create gv0 server1:/data/a/b server1:/data/a-b force',
    )
    expect(err).toContain('same names')
    expect(await server.sh('find /data/real /data/a -mindepth 1')).toBe('')
    await startVolume('server1:/data/real/b')
    expect(await server.gluster('volume status gv0 10.99.0.1:/data/link/b/')).toMatch(
      /real\/b .* Y /,
    )

    await server.sh('rm -r /data/real/b')
    expect(await server.online('gv0')).toEqual([false])
    expect((await server.attempt('volume start gv0 force')).status).toBe(1)
  })

  longOnly(test)('forms a pool and serves a volume over IPv6 alone', async () => {
    const other = pool.server(2)
    await other.powerOn()
    for (const [n, each] of [server, other].entries()) {
      await each.sh(`ip addr flush dev eth0; ip addr add fd00:99::${n + 1}/64 dev eth0 nodad`)
      await each.startGlusterd('--xlator-option management.transport.address-family=inet6')
    }
    await server.gluster('peer probe fd00:99::2')
    await other.gluster('volume create gv0 replica 2 fd00:99::1:/data/1 fd00:99:0::2:/data/1')
    expect(await other.gluster('volume info')).toContain('transport.address-family: inet6')
    await other.gluster('volume start gv0')
    await other.sh('mount.glusterfs fd00:99::1:/gv0 /mnt; echo six > /mnt/f; sync /mnt/f')
    for (const each of [server, other]) expect(await each.sh('cat /data/1/f')).toBe('six\n')
  })

  longOnly(test)('keeps its state whole, and starts, on a full disk', async () => {
    await server.sh('mount -t tmpfs -o size=1M tmpfs /var/lib/glusterd')
    await server.startGlusterd()
    await startVolume('replica 2 server1:/data/1 server1:/data/2')
    await server.sh('cat /dev/zero > /var/lib/glusterd/ballast || true')
    expect((await server.attempt('volume set gv0 user.note lost')).err).toMatch(
      /Nothing was changed.*ENOSPC/,
    )
    await server.stopGlusterd('KILL')
    await server.sh('kill -9 $(cat /run/gluster/vols/gv0/*.pid)')
    await server.startGlusterd()
    await until('the bricks run', WAIT_MS, async () => (await server.online('gv0')).every(Boolean))
    expect(await server.sh(`${MOUNT}; echo kept > /mnt/f; cat /mnt/f`)).toBe('kept\n')

    // There is room for the commit, but not for the volfiles.
    await server.sh('truncate -s -4K /var/lib/glusterd/ballast')
    await server.gluster('volume set gv0 network.ping-timeout 20')
    await server.stopGlusterd('KILL')
    await server.sh('rm /var/lib/glusterd/ballast')
    await server.startGlusterd()
    expect(await server.sh('cat /var/lib/glusterd/vols/gv0/gv0.tcp-fuse.vol')).toContain(
      'ping-timeout 20',
    )
    expect(await server.gluster('volume info')).not.toContain('user.note')
  })

  longOnly(test)('raises a quota of GlusterFS when the volume grows', async () => {
    await server.startGlusterd()
    await startVolume('server1:/data/1')
    await server.gluster('volume quota gv0 enable')
    await server.gluster('volume quota gv0 limit-usage / 10MB 60')
    await server.stopGlusterd()
    // As with GlusterFS, only the brick then has the value of the limit.
    await server.sh('rm -r /var/lib/glusterd/pool; mkdir /data/storage')
    await server.startGlusterd()
    await server.gluster('storage add server1:/data/storage force')
    expect(await server.gluster('volume grow gv0 10MB dry-run')).toContain('New quota: 20.0 MiB')
    await server.gluster('volume grow gv0 10MB')
    expect(await server.gluster('volume quota gv0 list')).toMatch(/ 20\.0MB +60%/)
  })

  longOnly(test)('counts a brick that has moved to another disk in df', async () => {
    const disk = (path: string) => `mkdir -p ${path}; truncate -s 64M ${path}.img
      mkfs.ext4 -q -m0 -I 256 ${path}.img; mount -o loop ${path}.img ${path}`
    const size = async (path: string) =>
      Number(await server.sh(`df -m --output=size ${path} | tail -1`))
    await server.sh(`${disk('/data/one')}; mkdir /data/one/a /data/one/b`)
    await server.startGlusterd()
    await startVolume('server1:/data/one/a/brick server1:/data/one/b/brick')
    await server.sh(MOUNT)
    const one = await size('/data/one')
    expect(Math.abs((await size('/mnt')) - one)).toBeLessThan(3)
    await server.gluster('volume stop gv0')
    await server.sh(`umount /mnt; ${disk('/data/two')}
      cp -a /data/one/b/brick /data/two; mount --bind /data/two /data/one/b`)
    await server.gluster('volume start gv0')
    await server.sh(MOUNT)
    expect(Math.abs((await size('/mnt')) - 2 * one)).toBeLessThan(3)
  })
})
