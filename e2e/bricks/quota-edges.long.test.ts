/** Reserved space and refused writes under a quota, on real file systems. */

import { mkdirSync } from 'node:fs'
import { Cluster, succeed } from '@ashlar/testkit'
import { describe, expect, test } from 'vitest'
import { obstacle } from '../support/mounted.ts'

/** Under a limit of 20 MiB. */
const SCRIPT = `
import errno, os, subprocess
MIB = 1 << 20
def reserve(name):
    open(name, 'w').close()
    return subprocess.run(['fallocate', '--keep-size', '-l', '8M', name], capture_output=True).returncode
assert [reserve(name) for name in 'abc'] == [0, 0, 1]
for n in range(6):
    fd = os.open('f', os.O_CREAT | os.O_WRONLY)
    try:
        for size in (MIB, 4096, 1000 * n, MIB - 1000 * n) * 10:
            # The kernel splits an unaligned write of 1 MiB, and returns a short count if the second part fails.
            if os.write(fd, b'x' * size) < size: break
        else: raise SystemExit('the limit was not reached')
    except OSError as error: assert error.errno == errno.EDQUOT, error
    try:
        os.close(fd)
        raise SystemExit('the close has reported no error')
    except OSError as error: assert error.errno == errno.EDQUOT, error
    with open('f', 'rb') as file: data = file.read()
    assert 2 * MIB < len(data) < 5 * MIB and 0 not in data, (n, len(data), data.find(0))
    if n < 5: os.unlink('f')
with open('a', 'r+b') as file:
    file.write(b'x' * 8 * MIB)
    os.fsync(file)
for name in 'abcf': os.unlink(name)
space = os.statvfs('.')
print(space.f_bavail * space.f_frsize // 1024)
`

describe.skipIf(obstacle !== undefined)('quota', { timeout: 120_000 }, () => {
  test.each([
    ['replica', 'xfs'],
    ['disperse', 'ext4'],
  ])('counts reserved space, and leaves no hole: %s on %s', async (type, fileSystem) => {
    await using cluster = await Cluster.start()
    const gluster = (line: string) => cluster.command(...line.split(' '))
    const disk = `${cluster.path}/disk`
    mkdirSync(disk)
    await succeed('truncate', ['-s', '1G', `${disk}.img`])
    await succeed(`mkfs.${fileSystem}`, ['-q', `${disk}.img`])
    await succeed('mount', ['-o', 'loop', `${disk}.img`, disk])
    try {
      const bricks = [1, 2, 3].map(n => `${cluster.host}:${disk}/${n}`).join(' ')
      await gluster(`volume create gv0 ${type} 3 ${bricks} force`)
      await gluster('volume start gv0')
      await gluster('volume quota gv0 enable')
      await gluster('volume quota gv0 limit-usage / 20MB')
      const { path: cwd } = await cluster.mount('gv0')
      expect(await succeed('python3', ['-c', SCRIPT], { cwd })).toBe('20480\n')
    } finally {
      await succeed('umount', ['--lazy', disk])
    }
  })
})
