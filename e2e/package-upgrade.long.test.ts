/** A pool of the last release that uses its features is upgraded with the .deb, under that release's clients. */

import { copyFileSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import {
  buildRelease,
  type Container,
  LAST_RELEASE,
  releaseObstacle,
  skipReason,
  TestCertificates,
  TestPool,
  type TestServer,
} from '@ashlar/testkit'
import { describe, expect, onTestFinished, test } from 'vitest'
import { startChurn } from './churn.ts'
import { buildDeb, containerOf, createImage, SLOW, systemdObstacle } from './systemd-servers.ts'
import { startWriter } from './writer.ts'

const reason = skipReason('package upgrades', systemdObstacle() ?? releaseObstacle(LAST_RELEASE))
const TEST_MS_MAX = 2_400_000
const GEO = 'gluster volume geo-replication gv0 server1::mirror'
const DEFINITIONS = 'gluster volume info; gluster api token list; glusterfind list'

const eventually = (machine: Container | TestServer, script: string) =>
  expect.poll(() => machine.sh(script), { timeout: 240_000, interval: 2000 })

async function createVolumes(server: Container) {
  await server.sh(
    `gluster peer probe server2; gluster peer probe server3
    gluster volume create gv0 replica 3 server{1,2,3}:/data/gv0 force
    gluster volume create records disperse 3 redundancy 1 server{1,2,3}:/data/records force
    gluster volume create mirror replica 3 arbiter 1 server{1,2,3}:/data/mirror force
    gluster volume set gv0 features.shard on features.shard-block-size 4MB
    gluster volume set records features.worm-file-level on features.default-retention-period 86400 \\
      features.uss on disperse.undo-log sync
    gluster volume secure gv0 on
    for volume in gv0 records mirror; do gluster volume start $volume; done
    gluster api enable; gluster api token create operator admin
    gluster webhook add http://127.0.0.1:8080/ VOLUME_DELETE
    gluster volume quota gv0 enable
    gluster volume bitrot gv0 enable; gluster volume bitrot gv0 signing-time 1`,
    SLOW,
  )
}

/** Has two subvolumes, stripes, GlusterFS's TLS and multiplexed bricks. */
async function createWideVolume(
  servers: readonly Container[],
  client: TestServer,
  scratch: string,
) {
  const certificates = new TestCertificates(mkdtempSync(join(scratch, 'tls-')))
  certificates.issue('root', { days: 365 })
  certificates.issue('member', { issuer: 'root', days: 365 })
  for (const machine of [...servers, client])
    await machine.sh(`mkdir -p /usr/lib/ssl\n${certificates.installScript('member', 'root')}`)
  const bricks = [1, 2, 3, 4].map(set => `server{1,2,3}:/data/wide${set}`).join(' ')
  await servers[0].sh(
    `gluster --mode=script volume set all cluster.brick-multiplex on
    gluster volume create wide stripe 2 replica 3 ${bricks} force
    gluster volume set wide server.ssl on client.ssl on
    gluster volume start wide`,
    SLOW,
  )
}

async function startSessions(server: Container) {
  await server.sh(
    `gluster volume quota gv0 limit-usage /limited 1MB
    gluster snapshot create audit records no-timestamp; gluster snapshot activate audit
    gluster snapshot schedule gv0 monthly 1
    glusterfind create nightly gv0; glusterfind pre nightly gv0 /run/full --full; glusterfind post nightly gv0
    ${GEO} accept $(gluster volume geo-replication mirror invite | tail -n 1)
    ${GEO} create; ${GEO} start`,
    SLOW,
  )
  await eventually(server, 'gluster snapshot list gv0').toContain('GMT')
  await reachCheckpoint(server)
}

async function reachCheckpoint(server: Container) {
  await server.sh(`${GEO} config checkpoint now`)
  await eventually(server, `${GEO} status detail`).toContain(' Yes ')
}

function expectFiles(directory: string, names: readonly string[]) {
  const isDamaged = (name: string) =>
    readFileSync(join(directory, name), 'utf8') !== name.repeat(1000)
  expect(names.filter(isDamaged), directory).toEqual([])
}

describe.skipIf(reason !== undefined)('a pool of the last release', () => {
  test('is upgraded with the .deb, and its clients notice nothing', {
    timeout: TEST_MS_MAX,
  }, async () => {
    const scratch = mkdtempSync(join(tmpdir(), 'ashlar-upgrade-'))
    if (process.env['ASHLAR_KEEP'] === undefined)
      onTestFinished(() => rmSync(scratch, { recursive: true, force: true }), 300_000)
    const release = await buildRelease(LAST_RELEASE)
    const [image, deb] = await Promise.all([
      buildDeb(scratch, release).then(createImage),
      buildDeb(scratch),
    ])
    await using pool = await TestPool.create({ programs: join(release, 'bin') })
    await using one = await containerOf(pool.server(1), image)
    await using two = await containerOf(pool.server(2), image)
    await using three = await containerOf(pool.server(3), image)
    const servers = [one, two, three]
    const [client, archivist] = [pool.server(4), pool.server(5)]
    await Promise.all([client.powerOn(), archivist.powerOn(), ...servers.map(each => each.boot())])

    await createVolumes(one)
    await createWideVolume(servers, archivist, scratch)
    writeFileSync(
      client.machine.path('/run/client.pem'),
      await one.sh('gluster client create writer gv0'),
    )
    const mount = () =>
      Promise.all([
        client.mount('gv0', { flags: '--credentials=/run/client.pem' }),
        archivist.mount('records'),
        archivist.mount('wide', { at: '/run/wide' }),
      ])
    const append = () => client.sh('head -c 5M /dev/urandom | tee -a /run/sharded >> /mnt/sharded')
    await mount()
    await append()
    await client.sh('mkdir /mnt/limited')
    await archivist.sh('echo retained > /mnt/retained; chmod a-w /mnt/retained')
    await startSessions(one)
    const before = await one.sh(DEFINITIONS)
    const pace = { pauseMs: 500, timeoutMs: TEST_MS_MAX }
    const writers = [
      startWriter(client, '/mnt', pace),
      startWriter(archivist, '/mnt', pace),
    ] as const
    const churn = startChurn(archivist, '/run/wide', 'churn', pace)
    const progress = () => Promise.all([...writers, churn].map(writer => writer.progress()))
    await archivist.mount('wide', { at: '/run/holder' })
    await archivist.sh(
      'exec 9> /run/holder/lock; flock 9; setsid -f sleep infinity <&- &> /dev/null',
    )

    for (const server of servers) {
      await progress()
      const glusterd = await server.sh('cat /run/glusterd.pid')
      copyFileSync(deb, join(server.root, 'ashlar.deb'))
      await server.sh('dpkg -i /ashlar.deb', SLOW)
      expect(await server.sh('cat /run/glusterd.pid')).not.toBe(glusterd)
      await eventually(server, 'gluster pool list | grep -cw Connected').toBe('3\n')
    }
    await append()
    await eventually(one, 'gluster pool health || true').toContain('other code')
    expect(await one.sh('gluster --wait pool restart', SLOW)).not.toContain('Left out')
    await progress()
    await append()
    const [written, archived] = await Promise.all([writers[0].stop(), writers[1].stop()])
    expect([...written.errors, ...archived.errors, ...(await churn.stop())]).toEqual([])
    expect(await archivist.sh('flock -n -E 9 /run/wide/lock true || echo $?')).toBe('9\n')
    expect(await one.sh(DEFINITIONS)).toBe(before)

    await expect(
      client.sh('dd if=/dev/zero of=/mnt/limited/over bs=128k count=24 oflag=sync'),
    ).rejects.toThrow('quota exceeded')
    await client.sh('rm /mnt/limited/over')
    await expect(archivist.sh('rm -f /mnt/retained')).rejects.toThrow('Read-only file system')
    await two.sh(
      'gluster snapshot create upgraded records no-timestamp; gluster snapshot activate upgraded',
      SLOW,
    )
    await eventually(archivist, 'cat /mnt/.snaps/{audit,upgraded}/retained').toBe(
      'retained\nretained\n',
    )
    const changes = await three.sh('glusterfind pre nightly gv0 /run/changes >&2; cat /run/changes')
    expect(changes.split('\n')).toEqual(
      expect.arrayContaining(['MODIFY sharded', ...written.names.map(name => `NEW ${name}`)]),
    )
    await reachCheckpoint(two)
    expectFiles(join(one.root, 'data/mirror'), written.names)
    await client.sh(`cmp /run/sharded ${one.root}/data/mirror/sharded`)
    await eventually(one, 'gluster pool health || true').toMatch(/^Health: ok/i)
    await one.sh('for volume in gv0 records wide; do gluster volume check $volume; done', SLOW)

    // New mounts of the release have nothing cached.
    for (const each of [client, archivist]) await each.sh('umount /mnt')
    await archivist.sh('umount /run/wide')
    const [, records] = await mount()
    await churn.verify('/run/wide')
    await client.sh('cmp /run/sharded /mnt/sharded')
    expectFiles(records, archived.names)
    for (const { root } of servers) expectFiles(join(root, 'data/gv0'), written.names)
  })
})
