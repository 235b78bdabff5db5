/** On real disks, a heal costs what a brick has missed, and leaves no difference beside a GlusterFS writer. */

import {
  diskPoolSkipReason,
  programObstacle,
  sampled,
  sized,
  skipReason,
  TestPool,
  type TestServer,
  until,
  WAIT_MS,
} from '@ashlar/testkit'
import { afterAll, beforeAll, beforeEach, describe, expect, test } from 'vitest'

const MIB = 2 ** 20
const IMAGE_MIB = sized(128, 2048)
const ENTRIES = sized(5000, 100_000)
/** So few that an outage leaves most ranges of the image unchanged. */
const WRITES_PER_SECOND = sized(2, 10)
const WHOLE_IMAGE_MS = sized(WAIT_MS, 900_000)
const TYPES = {
  replica: 'replica 3',
  arbiter: 'replica 3 arbiter 1',
  disperse: 'disperse 3 redundancy 1',
}
const BRICK_PID = '$(cat /run/gluster/vols/gv0/*-data-gv0.pid)'

type Servers = readonly [TestServer, TestServer, TestServer]
type HealInfo = { bricks: { entries: { bytesLeft?: number }[] }[] }

async function online([first]: Servers): Promise<void> {
  await until('the bricks are online', WAIT_MS, async () =>
    (await first.online('gv0')).every(Boolean),
  )
}

async function healed(servers: Servers): Promise<void> {
  await until('the heal ends', WHOLE_IMAGE_MS, () => servers[0].healed('gv0').then(() => true))
}

/** Waits until the clients have released their locks. */
async function idle(servers: Servers): Promise<void> {
  for (const server of servers)
    await until('no inode is dirty', WAIT_MS, () =>
      server.sh(`! ls /data/gv0/.glusterfs/indices/{dirty,xattrop} | grep -Eq '^[0-9a-f]{8}-'`),
    )
}

async function connected([first]: Servers, clients: readonly TestServer[]): Promise<void> {
  await until('the clients have reconnected', WAIT_MS, async () => {
    const { bricks } = await first.get<{ bricks: unknown[] }>('/volumes/gv0/status?detail=clients')
    return bricks.every(brick =>
      clients.every(({ address }) => JSON.stringify(brick).includes(address)),
    )
  })
}

/** The MiB that the bricks have read and written, on disks and sockets. */
async function traffic(servers: Servers): Promise<{ read: number; written: number }> {
  const texts = await Promise.all(servers.map(server => server.sh(`cat /proc/${BRICK_PID}/io`)))
  const sum = (pattern: RegExp) =>
    texts.reduce((all, text) => all + Number(pattern.exec(text)?.[1]) / MIB, 0)
  return { read: sum(/rchar: (\d+)/), written: sum(/wchar: (\d+)/) }
}

/** The second server's brick is down during `miss`. Returns the traffic of the heal alone. */
async function outage(
  pool: TestPool,
  servers: Servers,
  how: 'kill' | 'reboot' | 'power failure',
  miss: () => Promise<unknown>,
) {
  const [first, victim] = servers
  await idle(servers)
  await first.gluster('volume heal gv0 disable')
  if (how === 'kill') await victim.sh(`kill -9 ${BRICK_PID}`)
  else await (how === 'reboot' ? victim.shutDown() : pool.pullPlug(victim))
  await miss()
  await (how === 'kill' ? first.gluster('volume start gv0 force') : victim.boot())
  await online(servers)
  const before = await traffic(servers)
  await first.gluster('volume heal gv0 enable')
  await healed(servers)
  const after = await traffic(servers)
  return { read: after.read - before.read, written: after.written - before.written }
}

/** Writes and verifies random blocks in one half of the image. Returns a function that stops it, and returns its errors. */
async function startFio(client: TestServer, half: number): Promise<() => Promise<string>> {
  const part = `--offset=${(half * IMAGE_MIB) / 2}M --size=${IMAGE_MIB / 2}M`
  const pace = `--rate_iops=,${WRITES_PER_SECOND} --number_ios=${10 * WRITES_PER_SECOND}`
  const fio = `fio --name=image --filename=/mnt/image ${part} ${pace} --rw=randwrite --direct=1 --randrepeat=0`
  await client.sh(`cd /data || exit; rm -f /data/stop /data/stopped; (until test -e stop; do
    ${fio} --end_fsync=1 --verify=crc32c > output 2>&1 || cat output
  done; touch stopped) > errors 2>&1 &`)
  return async () => {
    await client.sh('touch /data/stop')
    await until('fio ends', WAIT_MS, () => client.sh('test -e /data/stopped'))
    return client.sh('cat /data/errors')
  }
}

async function glusterfsClient(pool: TestPool): Promise<TestServer> {
  const client = pool.server(30, { fileSystem: undefined })
  client.software = 'glusterfs'
  await client.powerOn()
  await client.mount('gv0')
  return client
}

async function healLogLines(servers: Servers, text: string): Promise<string[]> {
  const logs = await Promise.all(
    servers.map(server => server.sh('cat /var/log/glusterfs/glustershd.log')),
  )
  return logs.flatMap(log => log.split('\n')).filter(line => line.includes(text))
}

async function healsOfRanges(servers: Servers): Promise<number> {
  return (await healLogLines(servers, 'healing the changed ranges')).length
}

const skipped =
  diskPoolSkipReason() ?? skipReason('heals of images', programObstacle('fio', 'glusterfs'))

describe
  .skipIf(skipped !== undefined)
  .each(sampled(['replica', 'disperse'], Object.entries(TYPES)))(
  'an image on %s',
  { timeout: sized(600_000, 1_800_000) },
  (name, type) => {
    let pool: TestPool
    let servers: Servers
    let client: TestServer
    const report = (text: string, mib: number) =>
      process.stdout.write(`${name}: ${text} ${mib.toFixed(2)} MiB\n`)
    const missBlock = () =>
      client.sh('dd if=/dev/urandom of=/mnt/image bs=4K count=1 seek=1000 conv=notrunc,fsync')

    beforeAll(async () => {
      pool = await TestPool.create({ fileSystem: 'xfs', dataBytes: 4096 * MIB })
      servers = (await pool.form(3)) as unknown as Servers
      await servers[0].gluster(`volume create gv0 ${type} server{1,2,3}:/data/gv0`)
      await servers[0].gluster('volume start gv0')
      client = await pool.client('gv0')
      await client.sh(`dd if=/dev/urandom of=/mnt/image bs=1M count=${IMAGE_MIB} conv=fsync`, {
        timeoutMs: WHOLE_IMAGE_MS,
      })
    }, 2 * WHOLE_IMAGE_MS)
    afterAll(() => pool[Symbol.asyncDispose](), WAIT_MS)
    beforeEach(() => connected(servers, [client]), WAIT_MS)

    test.each(['kill', 'reboot'] as const)(
      'is hardly read for a block missed in a %s',
      async how => {
        const { read } = await outage(pool, servers, how, async () => {
          await missBlock()
          await until('health shows the bytes', WAIT_MS, async () =>
            /About 1(\.0)? MiB are left to heal/.test(
              JSON.stringify(await servers[0].get('/inventory/volumes')),
            ),
          )
          const info = await servers[0].get<HealInfo>('/volumes/gv0/heal')
          expect(info.bricks[0]?.entries.map(entry => entry.bytesLeft)).toContain(MIB)
        })
        report(`the heal after a ${how} reads`, read)
        expect(read, (await healLogLines(servers, 'healing ')).join('\n')).toBeLessThan(32)
      },
    )

    test('is compared whole after a power failure', async () => {
      const { read } = await outage(pool, servers, 'power failure', missBlock)
      report('the heal after a power failure reads', read)
      expect(read).toBeGreaterThan(IMAGE_MIB)
    })

    test.each(sampled(['beside GlusterFS'], ['alone', 'beside GlusterFS']))(
      'has no difference after a rolling reboot under fio, %s',
      async writer => {
        const others = writer === 'alone' ? [] : [await glusterfsClient(pool)]
        const writers = [client, ...others]
        const stops = await Promise.all(writers.map((each, half) => startFio(each, half)))
        for (const server of servers) {
          await connected(servers, writers)
          await healed(servers)
          const before = await healsOfRanges(servers)
          await server.shutDown()
          const witness = server === servers[0] ? servers[1] : servers[0]
          await until('the brick has missed a write', WAIT_MS, async () =>
            (await witness.get<HealInfo>('/volumes/gv0/heal')).bricks.some(
              ({ entries }) => entries.length > 0,
            ),
          )
          await server.boot()
          await healed(servers)
          if (name !== 'arbiter' || server !== servers[2])
            expect(await healsOfRanges(servers)).toBeGreaterThan(before)
        }
        for (const stop of stops) expect(await stop()).toBe('')
        for (const other of others) await other.sh('umount /mnt')
        await healed(servers)
        await idle(servers)
        const checked = await servers[0].sh('gluster --json volume check gv0', {
          timeoutMs: WHOLE_IMAGE_MS,
        })
        expect(JSON.parse(checked).check.findings).toEqual([])
      },
    )

    if (name === 'disperse')
      test('is beside a large directory, whose missed entry costs less than 1 MiB', async () => {
        await client.sh('mkdir /mnt/large; touch /mnt/large/0')
        await idle(servers)
        // Hard links on the bricks are valid entries, and take far less time than creates.
        for (const server of servers)
          await server.sh(`cd /data/gv0/large; perl -e 'link 0, $_ or die $! for 1 .. ${ENTRIES}'`)
        const { written } = await outage(pool, servers, 'kill', () =>
          client.sh('touch /mnt/large/missed'),
        )
        await servers[1].sh('test -e /data/gv0/large/missed')
        report('the heal of one entry sends', written)
        expect(written).toBeLessThan(1)
      })
  },
)
