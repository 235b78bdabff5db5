/**
 * Each feature continues from the state that each release stored. The volumes gv0 and records have one
 * brick each on XFS, btrfs and ext4. The tests of a release share the server, and run in order.
 */

import { readFileSync } from 'node:fs'
import { fileURLToPath } from 'node:url'
import type { BitrotView, GeoOverview, QuotaView, SnapshotList } from '@ashlar/contract'
import {
  diskPoolSkipReason,
  succeed,
  TestPool,
  type TestServer,
  until,
  WAIT_MS,
} from '@ashlar/testkit'
import { afterAll, beforeAll, describe, expect, test } from 'vitest'

// fixtures/record-state.mjs recorded them with commits 6a1399bd, e107f69d, 1cf21abd and 817c4e44.
// Never regenerate them. The first of their client credentials expire in December 2036.
const RELEASES = [
  ['0.2.0', 4],
  ['0.3.0', 5],
  ['0.4.0', 6],
  ['0.5.0', 7],
] as const
const DISKS = ['xfs', 'btrfs', 'ext4']
const BLOCK_BYTES = 4 * 1024 ** 2
const DOCS = 'grep -r . docs | LC_ALL=C sort'
/** The output of DOCS in the stored snapshots, and in the stored volume. */
const SNAPSHOT_DOCS = ['changed', 'deleted', 'renamed']
  .map(name => `docs/${name}:docs/${name}\n`)
  .join('')
const LATEST_DOCS =
  'docs/changed:again\ndocs/changed:docs/changed\ndocs/created:created\ndocs/moved:docs/renamed\n'

const skipped = diskPoolSkipReason() !== undefined

describe.skipIf(skipped).each(RELEASES)('the state of release %s', (_release, format) => {
  const archive = fileURLToPath(new URL(`../fixtures/format-${format}.tar.xz`, import.meta.url))
  /** Only the state of 0.2.0 needs a new count of quota, and a comparison by geo-replication. */
  const migrates = format < 5
  let pool: TestPool
  let server: TestServer
  /** The release's own replies, by route. */
  let replies: Record<string, object>

  const mount = (volume: string, at: string, client = 'writer') =>
    server.sh(
      `mkdir -p ${at}; mount.glusterfs server1:/${volume} ${at} -o credentials=/data/client/${client}.pem`,
    )
  const online = (volume: string) =>
    until(`the bricks of ${volume} run`, WAIT_MS, async () =>
      (await server.online(volume)).every(Boolean),
    )
  const eventually = <T>(probe: () => Promise<T>) =>
    expect.poll(probe, { timeout: WAIT_MS, interval: 250 })
  const snapshots = async () => (await server.get<SnapshotList>('/snapshots?volume=gv0')).snapshots
  const scrubs = async () => (await server.get<BitrotView>('/volumes/gv0/bitrot')).bricks
  const damagedPaths = async () =>
    (await scrubs()).map(({ damaged }) => damaged.map(({ path }) => path).toSorted())
  const comparisons = async () =>
    (await server.sh("grep -rh 'comparing the volumes' /var/log/glusterfs || [ $? = 1 ]")).match(
      /.+/g,
    ) ?? []

  function expectBlocks(path: string, blocks: readonly number[]) {
    const expected = Buffer.alloc(3 * BLOCK_BYTES + 'block 3\n'.length)
    for (const block of blocks) expected.write(`block ${block}\n`, block * BLOCK_BYTES)
    expect(readFileSync(server.machine.path(path)).equals(expected), path).toBe(true)
  }

  beforeAll(async () => {
    pool = await TestPool.create()
    server = pool.server(1)
    await succeed('tar', ['-xJf', archive, '-C', server.disk])
    replies = JSON.parse(readFileSync(`${server.disk}/replies.json`, 'utf8'))
    await server.powerOn()
    await server.sh(`cat /proc/sys/kernel/random/uuid > /run/boot_id
      mount --bind /run/boot_id /proc/sys/kernel/random/boot_id
      cd /data; mount -o loop,nouuid xfs.img xfs; mount -o loop btrfs.img btrfs; mount -o loop ext4.img ext4`)
    // A brick that signed its files again would hide this rot. Only a new count finds the filled hole.
    await server.sh(`for file in /data/*/gv0/signed/rots-everywhere /data/xfs/gv0/signed/rots-once; do
        printf ROT | dd of=$file conv=notrunc,fsync
      done
      for file in /data/*/gv0/bytes/sparse; do dd if=/dev/zero of=$file bs=64K count=1 conv=notrunc,fsync; done`)
    await server.startGlusterd()
    for (const volume of ['gv0', 'records', 'mirror']) await online(volume)
    await mount('gv0', '/mnt/gv0')
  })
  afterAll(() => pool?.[Symbol.asyncDispose]())

  test('the schedule takes the snapshot that is due, and deletes the stored one', async () => {
    await until('the new snapshot has replaced the stored one', WAIT_MS, async () => {
      const [first, ...others] = (await snapshots()).filter(each => each.scheduled)
      return others.length === 0 && Date.parse(first?.created ?? '') > performance.timeOrigin
    })
    expect(await server.get('/snapshot-schedules')).toMatchObject([
      { volume: 'gv0', keep: { monthly: 1 }, failure: null },
    ])
    // XFS and ext4 have built it from the stored spare tree.
    const [, latest] = await snapshots()
    for (const disk of DISKS)
      expect(
        await server.sh(`cd /data/${disk}/gv0/.glusterfs/snapshots/${latest?.id}; ${DOCS}`),
      ).toBe(LATEST_DOCS)
  })

  test.each(['/volumes', '/clients', '/webhooks'])('GET %s replies as before', async path => {
    expect(await server.get(path)).toMatchObject(replies[path] as object)
  })

  test('has the stored destinations of alerts', async () => {
    const list = await server.gluster('alert list')
    expect(list.includes('ops@example.com')).toBe(format >= 6)
    for (const word of ['oncall@example.com', 'ntfy']) expect(list.includes(word)).toBe(format >= 7)
  })

  if (format >= 7) {
    test('a rebalance finds the planned layouts in order, and moves nothing', async () => {
      const files = 'd{1..4}/f{1..8}'
      await online('grown')
      expect(await server.get('/volumes/grown/rebalance')).toMatchObject({ state: 'completed' })
      await server.mount('grown', { at: '/mnt/grown' })
      expect(await server.sh(`cd /mnt/grown; cat ${files}`)).toBe(
        await server.sh(`printf '%s\\n' ${files}`),
      )
      const reply = await server.gluster('--json --wait volume rebalance grown start force')
      expect(JSON.parse(reply).job).toMatchObject({ state: 'completed', files: 0, problems: [] })
    })

    test('a large file with a record of changed ranges is healed', async () => {
      await online('stale')
      await server.healed('stale')
      await server.sh('cmp /data/{xfs,ext4}/stale/large; cmp /data/{btrfs,ext4}/stale/large')
      expect(await server.sh('grep -c missed /data/ext4/stale/large')).toBe('1\n')
    })
  }

  test('credentials, a revocation and a token stay in force', async () => {
    await mount('gv0', '/mnt/reader', 'reader')
    expect(await server.sh(`cd /mnt/reader; ${DOCS}`)).toBe(LATEST_DOCS)
    await expect(server.sh('mkdir /mnt/reader/new')).rejects.toThrow('Read-only file system')
    await server.sh('umount /mnt/reader')
    await expect(mount('gv0', '/mnt/reader', 'revoked')).rejects.toThrow('are revoked')
    await expect(server.sh('mount.glusterfs server1:/gv0 /mnt/reader')).rejects.toThrow(
      'credentials=FILE',
    )
    const tokens = await server.sh(`cd /data/client
      curl -sSf --noproxy '*' --cacert api-ca.pem --oauth2-bearer $(cat token) https://localhost:24080/v1/tokens`)
    expect(JSON.parse(tokens)).toMatchObject([
      { name: 'operator', role: 'admin' },
      ...(format < 5 ? [] : [{ name: 'driver', role: 'quota' }]),
    ])
  })

  test('glusterfind lists exactly the changes since its last backup', async () => {
    const backUp = () =>
      server.sh(`{ glusterfind pre nightly gv0 /run/list; glusterfind post nightly gv0; } >&2
        LC_ALL=C sort /run/list`)
    expect(await backUp()).toBe(
      'DELETE docs/deleted\nMODIFY docs/changed\nNEW docs/created\nRENAME docs/renamed docs/moved\n',
    )
    await server.sh('echo upgraded > /mnt/gv0/upgraded')
    expect(await backUp()).toBe('NEW upgraded\n')
  })

  test('a sharded file is read, and gets a new block', async () => {
    expectBlocks('/mnt/gv0/sharded', [0, 1, 3])
    await server.sh('echo block 2 | dd of=/mnt/gv0/sharded bs=4M seek=2 conv=notrunc,fsync')
    expectBlocks('/mnt/gv0/sharded', [0, 1, 2, 3])
    expect(await server.sh('cat /data/*/gv0/.shard/*.2')).toBe('block 2\n'.repeat(3))
  })

  test('bitrot detection keeps its last scrub and its marked file', async () => {
    const stored = (replies['/volumes/gv0/bitrot'] as BitrotView).bricks
    expect(await scrubs()).toMatchObject(stored.map(({ files, last }) => ({ files, last })))
    for (const paths of await damagedPaths()) expect(paths).toContain('/signed/marked')
    await expect(server.sh('cat /mnt/gv0/signed/marked')).rejects.toThrow('Input/output error')
  })

  test('geo-replication compares the volumes only if needed, and sends the changes but no rot', async () => {
    const sessions = async () => (await server.get<GeoOverview>('/geo-replication')).sessions
    if (migrates) {
      // The comparison reads every file, so the bricks verify the stored signatures.
      await eventually(() => server.sh('cat /data/xfs/gv0/signed/rots-once')).toBe(
        'signed/rots-once\n',
      )
      await eventually(damagedPaths).toEqual(
        DISKS.map(() => ['/signed/marked', '/signed/rots-everywhere']),
      )
      await eventually(sessions).toMatchObject([{ status: 'Active', failureCount: 2 }])
    }
    await server.mount('mirror', { at: '/mnt/mirror' })
    expect(await server.sh('cat /mnt/mirror/signed/rots-{once,everywhere}')).toBe(
      'signed/rots-once\nsigned/rots-everywhere\n',
    )
    expect(
      await server.sh('cd /mnt/gv0/signed; ! cat marked; stat --cached=never -c %s marked'),
    ).toBe('14\n')
    await server.sh('rm /mnt/gv0/signed/{marked,rots-everywhere}')
    await server.gluster('volume geo-replication gv0 server1::mirror config checkpoint now')
    await eventually(sessions).toMatchObject([
      { status: 'Active', failureCount: 0, checkpoint: { completed: expect.any(String) } },
    ])
    expect(await server.sh(`cd /mnt/mirror; ${DOCS}; cat upgraded`)).toBe(
      `${LATEST_DOCS}upgraded\n`,
    )
    expectBlocks('/mnt/mirror/sharded', [0, 1, 2, 3])
    await expect(server.sh('mkdir /mnt/mirror/new')).rejects.toThrow('Read-only file system')
    expect(await comparisons()).toEqual(
      migrates ? [expect.stringContaining('an earlier release')] : [],
    )
  })

  test('quota counts again only if the release omitted reserved space, and enforces its limits', async () => {
    const quota = () => server.get<QuotaView>('/volumes/gv0/quota')
    const expected = structuredClone(replies['/volumes/gv0/quota']) as QuotaView
    const [bytes] = expected.directories
    expect(bytes).toMatchObject({ path: '/bytes', usedBytes: 516 * 1024 })
    if (migrates) {
      bytes.usedBytes = 576 * 1024
      bytes.limits.bytes.available = (1024 - 576) * 1024
    }
    await eventually(quota).toMatchObject(expected)
    await expect(server.sh('touch /mnt/gv0/objects/3')).rejects.toThrow('quota exceeded')
    const write = (name: string, blocks: number) =>
      server.sh(`dd if=/dev/zero of=/mnt/gv0/bytes/${name} bs=64K count=${blocks} oflag=sync`)
    await write('fits', 1)
    await expect(write('exceeds', 12)).rejects.toThrow('quota exceeded')
  })

  test('WORM retains its file', async () => {
    await server.mount('records', { at: '/mnt/records' })
    for (const change of [
      'rm -f retained',
      'mv retained moved',
      'echo more >> retained',
      'touch -a -d tomorrow retained',
    ])
      await expect(server.sh(`cd /mnt/records; ${change}`)).rejects.toThrow('Read-only file system')
    expect(await server.sh('cd /mnt/records; echo new > new; rm new; cat retained')).toBe(
      'retained\n',
    )
  })

  test('a scrub trusts the stored signatures', async () => {
    await server.sh(
      'for file in /data/*/gv0/signed/intact; do printf ROT | dd of=$file conv=notrunc,fsync; done',
    )
    await server.gluster('volume bitrot gv0 scrub resume')
    // The command fails while a scrub runs, and the resume starts one if that is due.
    await until('a scrub starts', WAIT_MS, () => server.gluster('volume bitrot gv0 scrub ondemand'))
    await eventually(damagedPaths).toEqual(DISKS.map(() => ['/signed/intact']))
    await eventually(() => server.sh('cat /data/xfs/gv0/signed/rots-once')).toBe(
      'signed/rots-once\n',
    )
    // A file that fails a foreign signature would stay readable.
    await expect(server.sh('cat /mnt/gv0/signed/intact')).rejects.toThrow('Input/output error')
    expect(await server.sh('cat /mnt/gv0/signed/rots-once')).toBe('signed/rots-once\n')
  })

  test('snapshots of each method are served, to a mount and in .snaps', async () => {
    await eventually(() => server.get('/snapshots/manual')).toMatchObject({
      bricks: ['reflink', 'btrfs', 'copy'].map(method => ({
        method,
        state: 'present',
        running: true,
      })),
    })
    await mount('snaps/manual/gv0', '/mnt/manual')
    expect(await server.sh(`cd /mnt/manual; ${DOCS}`)).toBe(SNAPSHOT_DOCS)
    expectBlocks('/mnt/manual/sharded', [0, 1, 3])
    expect(await server.sh('cat /mnt/records/.snaps/audit/retained')).toBe('retained\n')
  })

  test('a snapshot is cloned, restored and deleted on each file system', async () => {
    const [manual] = await snapshots()
    await server.sh('umount /mnt/{gv0,manual}')
    await server.gluster('snapshot clone copy manual')
    await server.gluster('volume stop gv0 force')
    await server.gluster('snapshot restore manual')
    for (const brick of DISKS.flatMap(disk => [`${disk}/gv0`, `${disk}/gv0-copy`]))
      expect(await server.sh(`cd /data/${brick}; ${DOCS}`), brick).toBe(SNAPSHOT_DOCS)
    await server.gluster('snapshot delete manual')
    await eventually(() => server.sh('ls /data/*/gv0/.glusterfs/snapshots')).not.toContain(
      manual?.id,
    )

    await server.gluster('volume start gv0')
    await online('gv0')
    await mount('gv0', '/mnt/gv0')
    expect(await server.sh('cd /mnt/gv0; cat signed/{marked,rots-everywhere}')).toBe(
      'signed/marked\nsigned/rots-everywhere\n',
    )
    expectBlocks('/mnt/gv0/sharded', [0, 1, 3])
    await eventually(() => server.get('/volumes/gv0/quota')).toMatchObject(
      replies['/volumes/gv0/quota'] as object,
    )
    await eventually(async () => (await comparisons()).length).toBeGreaterThan(migrates ? 1 : 0)
  })
})
