/** A pool of the last release that uses its features is upgraded with the .deb, under writers and lock holders. */

import { copyFileSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import {
  BIN,
  buildReleaseForPackage,
  type Container,
  gatewaySkipReason,
  LAST_RELEASE,
  NfsClient,
  releaseObstacle,
  skipReason,
  smb,
  startGanesha,
  startSamba,
  succeed,
  TestCertificates,
  TestPool,
  type TestServer,
} from '@ashlar/testkit'
import { afterAll, beforeAll, describe, expect, test } from 'vitest'
import { startChurn } from '../support/churn.ts'
import { startLockHolder } from '../support/lock-holder.ts'
import {
  buildDeb,
  containerOf,
  createImage,
  SLOW,
  systemdObstacle,
} from '../support/systemd-servers.ts'
import { startWriter } from '../support/writer.ts'

const reason =
  skipReason('package upgrades', systemdObstacle() ?? releaseObstacle(LAST_RELEASE)) ??
  gatewaySkipReason()
const TEST_MS_MAX = 2_400_000
const SOON = { timeout: 240_000, interval: 2000 }
const GEO = 'gluster volume geo-replication gv0 server1::mirror'
const DEFINITIONS = 'gluster volume info; gluster api token list; glusterfind list'
/** A chat that stores its messages. */
const CHAT = `require('http').createServer((request, reply) =>
  request.on('data', data => fs.appendFileSync('/run/chat', data)).on('end', () => reply.end('ok'))).listen(8080)`

const eventually = (machine: Container | TestServer, script: string) =>
  expect.poll(() => machine.sh(script), SOON)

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
  clients: readonly TestServer[],
  scratch: string,
) {
  const certificates = new TestCertificates(mkdtempSync(join(scratch, 'tls-')))
  certificates.issue('root', { days: 365 })
  certificates.issue('member', { issuer: 'root', days: 365 })
  for (const machine of [...servers, ...clients])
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

/** The containers have neither FUSE nor the gateways, so this server runs from a checkout. Returns a check. */
async function startSharesAndAlerts(server: Container, gateway: TestServer) {
  await gateway.startGlusterd()
  await server.sh(`gluster peer probe ${gateway.name}`)
  await startSamba(gateway)
  await gateway.sh(
    `setsid -f node -e "${CHAT}" < /dev/null &> /dev/null
    gluster volume share wide smb on users daemon
    gluster volume share wide nfs on hosts ${gateway.address}
    gluster alert add slack http://${gateway.address}:8080/chat`,
    SLOW,
  )
  await startGanesha(gateway)
  const nfs = await new NfsClient(gateway).mount(gateway, { path: '/wide' })
  await nfs.call('put', '/shared/file', '0')
  const file = await nfs.call<number>('open', '/shared/file')
  const [{ id }] = await gateway.get<{ id: string }[]>('/alert-destinations')
  let round = 0
  return async () => {
    expect(await nfs.call('read', file)).toBe(String(round))
    await nfs.call('write', file, String(++round))
    await expect
      .poll(() => smb(gateway, `//${gateway.name}/wide`, 'get shared/file -'), SOON)
      .toBe(String(round))
    await gateway.sh(`: > /run/chat; gluster alert test ${id}; grep -qi test /run/chat`)
  }
}

async function upgradeServers(
  servers: readonly Container[],
  gateway: TestServer,
  deb: string,
  work: () => Promise<void>,
) {
  const reconnected = (server: Container | TestServer) =>
    eventually(server, 'gluster pool list | grep -cw Connected').toBe('4\n')
  for (const server of servers) {
    const glusterd = await server.sh('cat /run/glusterd.pid')
    copyFileSync(deb, join(server.root, 'ashlar.deb'))
    await server.sh('dpkg -i /ashlar.deb', SLOW)
    expect(await server.sh('cat /run/glusterd.pid')).not.toBe(glusterd)
    await reconnected(server)
    await work()
  }
  await gateway.stopGlusterd()
  // In place, as the manual says: an old mount reads its successor's build from its own directory.
  await gateway.sh(`mount --bind ${BIN}/.. ${gateway.programs}/..`)
  await gateway.startGlusterd()
  await reconnected(gateway)
  await eventually(servers[0], 'gluster pool health || true').toContain('other code')
  expect(await servers[0].sh('gluster --wait pool restart', SLOW)).not.toContain('Left out')
}

/** A machine with the programs of a copy of the image. Unlike a container, it can mount. */
async function clientOf(pool: TestPool, number: number, image: string, home: string) {
  const system = join(home, `client${number}`)
  await succeed('cp', ['-a', image, system], SLOW)
  const client = pool.server(number, { system, programs: '/usr/sbin' })
  await client.powerOn()
  return client
}

async function upgradeClients(clients: readonly TestServer[], deb: string) {
  // dpkg replaces the Node that the old processes run.
  const outdated = "ls -l /proc/[0-9]*/exe | grep -c '/ashlar/node.*deleted' || true"
  for (const client of clients) {
    // The trigger of man-db would write to the host's /var/cache.
    await client.sh(`dpkg --no-triggers -i ${deb}`, SLOW)
    expect(await client.sh(outdated)).not.toBe('0\n')
    await client.sh('/usr/bin/ashlar remount --all', SLOW)
    await eventually(client, outdated).toBe('0\n')
  }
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
  let scratch: string
  let release: string
  let image: string
  let deb: string

  beforeAll(async () => {
    scratch = mkdtempSync(join(tmpdir(), 'ashlar-upgrade-'))
    release = await buildReleaseForPackage(LAST_RELEASE)
    ;[image, deb] = await Promise.all([
      buildDeb(scratch, release).then(createImage),
      buildDeb(scratch),
    ])
  }, TEST_MS_MAX)
  afterAll(() => {
    if (process.env['ASHLAR_KEEP'] === undefined) rmSync(scratch, { recursive: true, force: true })
  }, SLOW.timeoutMs)

  test.each([
    ['servers', 'clients'],
    ['clients', 'servers'],
  ])(
    'is upgraded with the .deb, %s first, and its programs notice nothing',
    {
      timeout: TEST_MS_MAX,
    },
    async (first, second) => {
      const home = mkdtempSync(join(scratch, `${first}-`))
      await using pool = await TestPool.create({ programs: join(release, 'bin') })
      await using one = await containerOf(pool.server(1), image, home)
      await using two = await containerOf(pool.server(2), image, home)
      await using three = await containerOf(pool.server(3), image, home)
      const servers = [one, two, three]
      const client = await clientOf(pool, 4, image, home)
      const archivist = await clientOf(pool, 5, image, home)
      const gateway = pool.server(6)
      await Promise.all([gateway.powerOn(), ...servers.map(each => each.boot())])

      await createVolumes(one)
      await createWideVolume(servers, [archivist, gateway], home)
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
      const append = () =>
        client.sh('head -c 5M /dev/urandom | tee -a /run/sharded >> /mnt/sharded')
      await mount()
      await append()
      await client.sh('mkdir /mnt/limited')
      await archivist.sh('echo retained > /mnt/retained; chmod a-w /mnt/retained')
      await archivist.sh('mkdir -m 777 /run/wide/shared')
      await startSessions(one)
      const checkSharesAndAlerts = await startSharesAndAlerts(one, gateway)
      const before = await one.sh(DEFINITIONS)
      const pace = { pauseMs: 500, timeoutMs: TEST_MS_MAX }
      const writers = [
        startWriter(client, '/mnt', pace),
        startWriter(archivist, '/mnt', pace),
      ] as const
      const churn = startChurn(archivist, '/run/wide', 'churn', pace)
      await archivist.mount('wide', { at: '/run/holder' })
      const holders = await Promise.all([
        startLockHolder(client, '/mnt/lock', pace),
        startLockHolder(archivist, '/mnt/lock', pace),
        startLockHolder(archivist, '/run/holder/lock', { ...pace, rivalPath: '/run/wide/lock' }),
      ])
      const work = async () => {
        await Promise.all([
          append(),
          ...[...writers, churn, ...holders].map(each => each.progress()),
        ])
      }

      await checkSharesAndAlerts()
      for (const side of [first, second]) {
        if (side === 'servers') await upgradeServers(servers, gateway, deb, work)
        else await upgradeClients([client, archivist], deb)
        await work()
        await checkSharesAndAlerts()
        await expect(
          client.sh('dd if=/dev/zero of=/mnt/limited/over bs=128k count=24 oflag=sync'),
        ).rejects.toThrow('quota exceeded')
        await client.sh('rm /mnt/limited/over')
        await expect(archivist.sh('rm -f /mnt/retained')).rejects.toThrow('Read-only file system')
        await client.mount('gv0', { at: '/run/new', flags: '--credentials=/run/client.pem' })
        await client.sh('cmp /run/sharded /run/new/sharded; umount /run/new')
      }
      const [written, archived] = await Promise.all([writers[0].stop(), writers[1].stop()])
      expect([...written.errors, ...archived.errors, ...(await churn.stop())]).toEqual([])
      await Promise.all(holders.map(holder => holder.stop()))
      expect(await one.sh(DEFINITIONS)).toBe(before)

      await two.sh(
        'gluster snapshot create upgraded records no-timestamp; gluster snapshot activate upgraded',
        SLOW,
      )
      await eventually(archivist, 'cat /mnt/.snaps/{audit,upgraded}/retained').toBe(
        'retained\nretained\n',
      )
      const changes = await three.sh(
        'glusterfind pre nightly gv0 /run/changes >&2; cat /run/changes',
      )
      expect(changes.split('\n')).toEqual(
        expect.arrayContaining(['MODIFY sharded', ...written.names.map(name => `NEW ${name}`)]),
      )
      await reachCheckpoint(two)
      expectFiles(join(one.root, 'data/mirror'), written.names)
      await client.sh(`cmp /run/sharded ${one.root}/data/mirror/sharded`)
      await eventually(one, 'gluster pool health || true').toMatch(/^Health: ok/i)
      await one.sh('for volume in gv0 records wide; do gluster volume check $volume; done', SLOW)

      // New mounts have nothing cached.
      for (const each of [client, archivist]) await each.sh('umount /mnt')
      await archivist.sh('umount /run/wide')
      const [, records] = await mount()
      await churn.verify('/run/wide')
      await client.sh('cmp /run/sharded /mnt/sharded')
      expectFiles(records, archived.names)
      for (const { root } of servers) expectFiles(join(root, 'data/gv0'), written.names)
    },
  )
})
