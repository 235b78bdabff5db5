/** POSIX locks while their file migrates, between two mounts. */

import * as fs from 'node:fs/promises'
import { Errno } from '@ashlar/core'
import { flockAsync, LOCK_EX, LOCK_NB, LOCK_UN } from '@ashlar/sys'
import { Cluster, sampled, succeed } from '@ashlar/testkit'
import { afterEach, beforeEach, describe, expect, test } from 'vitest'
import { obstacle } from '../support/mounted.ts'

/**
 * Moves a file back and forth. One process holds byte 0 throughout. Others on both mounts try it, and
 * take turns on byte 1, under which they own a local directory.
 */
const CONTEND = `
import fcntl, os, sys
home, *mounts = sys.argv[1:]
hashed = lambda name: os.getxattr(mounts[0], f'dht.file.hashed-subvol.{name}')
names = ['f', next(f'g{i}' for i in range(99) if hashed(f'g{i}') != hashed('f'))]
held = os.open(f'{mounts[1]}/f', os.O_CREAT | os.O_RDWR)
fcntl.lockf(held, fcntl.LOCK_EX, 1, 0)
def contend(fd, own):
    turns = 0
    while not os.path.exists(f'{home}/stop') or turns == 0:
        try:
            fcntl.lockf(fd, fcntl.LOCK_EX | fcntl.LOCK_NB, 1, 0)
            sys.exit('byte 0 has two holders')
        except BlockingIOError: pass
        fcntl.lockf(fd, fcntl.LOCK_EX | fcntl.LOCK_NB, 1, own)
        fcntl.lockf(fd, fcntl.LOCK_EX, 1, 1)
        os.mkdir(f'{home}/owned')
        os.pwrite(fd, b'x', 0)
        os.rmdir(f'{home}/owned')
        fcntl.lockf(fd, fcntl.LOCK_UN, 0, 1)
        turns += 1
    sys.exit()
for n in range(3):
    fd = os.open(f'{mounts[n % 2]}/f', os.O_RDWR)
    if os.fork() == 0: contend(fd, 10 + n)
try:
    for n in range(12):
        old, new = (f'{mounts[0]}/{names[(n + i) % 2]}' for i in (0, 1))
        os.rename(old, new)
        os.setxattr(new, 'trusted.distribute.migrate-data', b'force')
finally:
    open(f'{home}/stop', 'w')
    assert [os.wait()[1] for n in range(3)] == [0, 0, 0]
os.close(held)
fcntl.lockf(fd, fcntl.LOCK_EX)
print('free')
`

describe.skipIf(obstacle !== undefined)('a lock', { timeout: 120_000 }, () => {
  let cluster: Cluster
  const OPTIONS = { 'cluster.min-free-disk': '1%' }
  beforeEach(async () => {
    cluster = await Cluster.start()
  })
  afterEach(() => cluster?.[Symbol.asyncDispose]())

  test.each(['off', 'on'])('moves off a removed brick, with root-squash %s', async squash => {
    const brick = (n: number) => `${cluster.host}:${cluster.brickPath('gv0', n)}`
    await cluster.volume('gv0', 1, {
      ...OPTIONS,
      'server.root-squash': squash,
      'storage.owner-uid': '65534',
    })
    // Without the volume's password, as outside the pool.
    const words = ['--xlator-option=*-client-*.username=guest']
    await using holder = await fs.open(
      `${(await cluster.mount('gv0', { words })).path}/image`,
      'w+',
    )
    await using rival = await fs.open(`${(await cluster.mount('gv0')).path}/image`, 'r+')
    expect((await holder.stat()).uid).toBe(squash === 'on' ? 65534 : 0)
    expect(await flockAsync(holder.fd, LOCK_EX)).toBe(0)
    await cluster.command('volume', 'add-brick', 'gv0', brick(2), 'force')
    for (const step of ['start', 'commit']) {
      await cluster.command(
        ...(step === 'start' ? ['--wait'] : []),
        'volume',
        'remove-brick',
        'gv0',
        brick(1),
        step,
      )
      expect(await flockAsync(rival.fd, LOCK_EX | LOCK_NB)).toBe(-Errno.EAGAIN)
    }
    expect(await flockAsync(holder.fd, LOCK_UN)).toBe(0)
    expect(await flockAsync(rival.fd, LOCK_EX | LOCK_NB)).toBe(0)
  })

  test('stays with its holder when a brick without redundancy moves', async () => {
    const bricks = [1, 2].map(n => `${cluster.host}:${cluster.brickPath('gv0', n)}`)
    await cluster.volume('gv0', 1, OPTIONS)
    await using holder = await fs.open(`${(await cluster.mount('gv0')).path}/image`, 'w+')
    await using rival = await fs.open(`${(await cluster.mount('gv0')).path}/image`, 'r+')
    expect(await flockAsync(holder.fd, LOCK_EX)).toBe(0)
    const granted = flockAsync(rival.fd, LOCK_EX)
    await cluster.command('--wait', 'volume', 'replace-brick', 'gv0', ...bricks, 'start', 'force')
    await cluster.command('volume', 'replace-brick', 'gv0', ...bricks, 'commit')
    await holder.write('held')
    await holder.sync()
    expect(await Promise.race([granted, Promise.resolve('waiting')])).toBe('waiting')
    expect(await flockAsync(holder.fd, LOCK_UN)).toBe(0)
    expect(await granted).toBe(0)
  })

  test.each(
    sampled(
      ['replicated'],
      [
        ['distributed', 2, []],
        ['replicated', 6, ['replica', '3']],
        ['dispersed', 6, ['disperse', '3']],
        ['striped', 4, ['stripe', '2']],
      ],
    ),
  )('never has two holders while a %s file migrates', async (_type, bricks, words) => {
    await cluster.volume('gv0', bricks, OPTIONS, words)
    const mounts = [(await cluster.mount('gv0')).path, (await cluster.mount('gv0')).path]
    expect(
      await succeed('python3', ['-c', CONTEND, cluster.path, ...mounts], { timeoutMs: 90_000 }),
    ).toBe('free\n')
  })
})
