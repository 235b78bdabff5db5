// A client of one kind writes to open files while the other kind migrates them.
import { until, WAIT_MS } from '@ashlar/testkit'
import { describe, expect, test } from 'vitest'
import { obstacle, Site, VOLUME } from './servers.ts'

/** Overwrites blocks of eight files, and of local twins in /run/expected, until /run/stop exists. */
const WRITER = `
import os, random
rng, size = random.Random(1), 16 << 20
pairs = [[os.open(f'{folder}/f{i}', os.O_CREAT | os.O_RDWR | flags)
          for folder, flags in (('/mnt/ours', os.O_SYNC), ('/run/expected', 0))] for i in range(8)]
def write(pair, data, offset):
    for fd in pair: assert os.pwrite(fd, data, offset) == len(data)
for pair in pairs: write(pair, rng.randbytes(size), 0)
open('/run/ready', 'w')
while not os.path.exists('/run/stop'):
    write(rng.choice(pairs), rng.randbytes(4096), rng.randrange(size // 4096) * 4096)
for pair in pairs: write(pair, b'last', 0)
`

describe.skipIf(obstacle !== undefined)("GlusterFS's rebalance", () => {
  test('loses no acknowledged write', async () => {
    await using site = await Site.start('glusterfs', 1)
    await site.mount('ours', '/mnt/ours')
    await site.in('/', 'mkdir /run/expected')
    const writing = site.machine.succeed('python3', ['-c', WRITER], { timeoutMs: 2 * WAIT_MS })
    const within = (condition: string) => until(condition, WAIT_MS, () => site.in('/', condition))
    await within('test -e /run/ready')
    await site.gluster(`volume add-brick ${VOLUME} server1:/data/brick2 server1:/data/brick3 force`)
    // A directory reaches the new bricks once the client has loaded the new graph.
    await within('mktemp -d -p /mnt/ours && ls /data/brick3 | grep -q tmp')
    await site.gluster(`volume rebalance ${VOLUME} start force`)
    await expect
      .poll(() => site.gluster(`volume rebalance ${VOLUME} status`), {
        timeout: WAIT_MS,
        interval: 1000,
      })
      .toContain('completed')
    await site.in('/', 'touch /run/stop')
    await writing

    await site.mount('glusterfs', '/mnt/theirs')
    const differing = 'for f in f?; do cmp -s $f /mnt/theirs/$f || echo $f; done'
    expect(await site.in('/run/expected', differing)).toBe('')
    const attempts = `grep -ciE 'completed migration|migrate-data failed|failed to migrate' /var/log/glusterfs/${VOLUME}-rebalance.log`
    expect(Number(await site.in('/', attempts))).toBeGreaterThan(0)
  })
})

/**
 * Keeps a file open on GlusterFS's mount through two migrations. That client learns of the first from
 * a lookup, and writes during the second. Prints the numbers of writes, and of those that are lost.
 */
const MIGRATED_TWICE = `
import os, threading
size = 16 << 20
hashed = lambda name: os.getxattr('/mnt/ours', f'dht.file.hashed-subvol.{name}')
first, second = 'f', next(f'g{i}' for i in range(99) if hashed(f'g{i}') != hashed('f'))
migrate = lambda name: os.setxattr(f'/mnt/ours/{name}', 'trusted.distribute.migrate-data', b'force')
fd = os.open(f'/mnt/theirs/{first}', os.O_CREAT | os.O_RDWR)
os.write(fd, b'-' * size)
os.fsync(fd)
os.rename(f'/mnt/theirs/{first}', f'/mnt/theirs/{second}')
migrate(second)
os.rename(f'/mnt/theirs/{second}', f'/mnt/theirs/{first}')
migration = threading.Thread(target=migrate, args=[first])
migration.start()
count = 0
while migration.is_alive():
    os.pwrite(fd, b'x', count)
    os.fsync(fd)
    count += 1
os.close(fd)
assert hashed(first).endswith(b'0') == os.path.exists(f'/data/brick1/{first}'), 'not migrated'
print(count, open(f'/mnt/ours/{first}', 'rb').read(count).count(b'-'))
`

describe.skipIf(obstacle !== undefined)("GlusterFS's client", () => {
  test.each([
    ['distributed', 2, ''],
    ['sharded', 2, ''],
    ['replicated', 4, 'replica 2'],
    ['dispersed', 6, 'disperse 3'],
  ])('loses no write to an open %s file that migrates twice', async (type, bricks, shape) => {
    await using site = await Site.start('ours', bricks, shape)
    if (type === 'sharded') await site.gluster(`volume set ${VOLUME} features.shard on`)
    await site.mount('ours', '/mnt/ours')
    // With a cached name, the client would skip the lookup and rename on the old subvolume.
    await site.gluster(`volume set ${VOLUME} performance.stat-prefetch off`)
    await site.mount('glusterfs', '/mnt/theirs', '--entry-timeout=0')
    expect(await site.machine.succeed('python3', ['-c', MIGRATED_TWICE])).toMatch(/^[1-9]\d* 0\n$/)
  })
})

/** Prints the errnos of: a migration under GlusterFS's lock, one under Ashlar's, and a rival's lock. */
const LOCKED = `
import fcntl, os
hashed = lambda name: os.getxattr('/mnt/ours', f'dht.file.hashed-subvol.{name}')
name = next(f'g{i}' for i in range(99) if hashed(f'g{i}') != hashed('f'))
ours = os.open('/mnt/ours/f', os.O_CREAT | os.O_RDWR)
os.rename('/mnt/ours/f', f'/mnt/ours/{name}')
theirs = os.open(f'/mnt/theirs/{name}', os.O_RDWR)
def errno(call, *args):
    try: return call(*args) or 0
    except OSError as error: return error.errno
migrate = lambda: errno(os.setxattr, ours, 'trusted.distribute.migrate-data', b'force')
fcntl.lockf(theirs, fcntl.LOCK_EX)
skipped = migrate()
fcntl.lockf(theirs, fcntl.LOCK_UN)
fcntl.lockf(ours, fcntl.LOCK_EX)
print(skipped, migrate(), errno(fcntl.lockf, theirs, fcntl.LOCK_EX | fcntl.LOCK_NB))
`

describe.skipIf(obstacle !== undefined)('a locked file', () => {
  test('stays for a GlusterFS holder, and excludes a GlusterFS rival after it has moved', async () => {
    await using site = await Site.start('ours', 2)
    await site.mount('ours', '/mnt/ours')
    await site.mount('glusterfs', '/mnt/theirs')
    // EBUSY, success, EAGAIN.
    expect(await site.machine.succeed('python3', ['-c', LOCKED])).toBe('16 0 11\n')
  })
})
