// The mount option `export`: file handles that outlast the kernel's cache and the mount.
import {
  ganeshaConfiguration,
  gatewaySkipReason,
  killGanesha,
  NfsClient,
  startGanesha,
  TestPool,
  type TestServer,
} from '@ashlar/testkit'
import { afterEach, beforeEach, describe, expect, test } from 'vitest'

const STEP_MS_MAX = 300_000

/** Prints a handle for each path. For each handle it prints the file's text, the directory's path, or the errno. */
const HANDLES = `
import ctypes, errno, os, struct, sys
libc = ctypes.CDLL(None, use_errno=True)
for word in sys.argv[1:]:
    if word.startswith('/'):
        handle = ctypes.create_string_buffer(struct.pack('I', 12), 20)
        assert libc.name_to_handle_at(-100, word.encode(), handle, ctypes.byref(ctypes.c_int()), 0) == 0
        print(handle.raw.hex())
    elif (fd := libc.open_by_handle_at(os.open('/mnt', 0), bytes.fromhex(word), 0)) < 0:
        print(errno.errorcode[ctypes.get_errno()])
    else:
        print(os.readlink(f'/proc/self/fd/{fd}') if os.path.isdir(fd) else os.read(fd, 99).decode().strip())
`

describe.skipIf(gatewaySkipReason() !== undefined)('with export', { timeout: STEP_MS_MAX }, () => {
  let pool: TestPool
  let server: TestServer

  beforeEach(async () => {
    pool = await TestPool.create()
    server = pool.server(1)
    await server.boot()
  }, STEP_MS_MAX)
  afterEach(() => pool[Symbol.asyncDispose](), STEP_MS_MAX)

  const handles = async (...words: string[]) =>
    (await server.machine.succeed('python3', ['-c', HANDLES, ...words])).trim().split('\n')
  const mount = (source = 'gv0', options = 'export') =>
    server.sh(
      `! grep ' /mnt fuse' /proc/mounts || umount /mnt; mount.glusterfs server1:/${source} /mnt -o ${options}`,
    )

  async function volume(shape: string, options = 'features.uss off'): Promise<void> {
    await server.gluster(`volume create gv0 ${shape} force`)
    await server.gluster(`volume set gv0 ${options}`)
    await server.gluster('volume start gv0')
    await mount()
  }

  test.each([
    ['server1:/data/{1,2}', 'features.uss on'],
    ['replica 3 arbiter 1 server1:/data/{1..3}', 'features.shard on'],
    ['disperse 3 server1:/data/{1..3}', undefined],
    ['stripe 2 server1:/data/{1,2}', undefined],
  ])('handles follow their objects on %s', async (shape, options) => {
    await volume(shape, options)
    await server.sh('cd /mnt; mkdir -p a/b/c x; echo one > a/b/f; touch gone')
    const saved = await handles('/mnt', '/mnt/a/b/c', '/mnt/a/b/f', '/mnt/gone')
    // The first brick misses the renames and a new file.
    const redundant = /replica|disperse/.test(shape)
    if (redundant) {
      await server.gluster('volume heal gv0 disable')
      await server.sh('kill $(cat /run/gluster/vols/gv0/*-1.pid)')
      await expect.poll(() => server.online('gv0'), { timeout: 60_000 }).toContain(false)
    }
    await server.sh('cd /mnt; mv a/b/f a/g; mv a/b x/y; rm gone; echo two > x/new')
    saved.push(...(await handles('/mnt/x/new')))
    if (redundant) await server.gluster('volume start gv0 force')
    await mount()
    expect(await handles(...saved)).toEqual(['/mnt', '/mnt/x/y/c', 'one', 'ESTALE', 'two'])
  })

  test('handles outlast a handover and a crash', async () => {
    await volume('server1:/data/1')
    await mount('gv0', 'export,recover')
    await server.sh('mkdir /mnt/d; echo text > /mnt/d/f')
    const saved = await handles('/mnt/d', '/mnt/d/f')
    for (const step of ['ashlar remount /mnt', 'kill -9 $(pgrep -n -f -- "--[e]xport")']) {
      await server.sh(step)
      await expect.poll(() => handles(...saved), { timeout: 60_000 }).toEqual(['/mnt/d', 'text'])
    }
    await server.sh('echo later > /mnt/g')
    saved.push(...(await handles('/mnt/g')))
    await mount()
    expect(await handles(...saved)).toEqual(['/mnt/d', 'text', 'later'])
  })

  test('a subdirectory mount finds only its own directories', async () => {
    await volume('server1:/data/{1,2}')
    await server.sh('mkdir -p /mnt/top/in/d/e /mnt/top/inner')
    const saved = await handles('/mnt/top/in/d/e', '/mnt/top/inner', '/mnt/top')
    await mount('gv0/top/in')
    expect(await handles(...saved)).toEqual(['/mnt/d/e', 'ESTALE', 'ESTALE'])
  })

  test('a collision of prefixes fails with ESTALE, and both files keep their names', async () => {
    await volume('server1:/data/1')
    await server.sh(`cd /data/1; mkdir -p .glusterfs/ab/cd
      for n in 1 2; do
        gfid=abcdef01-2345-4678-8000-00000000000$n
        echo $n > $n; setfattr -n trusted.gfid -v 0x\${gfid//-} $n; ln $n .glusterfs/ab/cd/$gfid
      done`)
    const saved = await handles('/mnt/1', '/mnt/2')
    expect(await handles(...saved)).toEqual(['1', '2'])
    await mount()
    expect(await server.sh('cat /mnt/2 /mnt/1')).toBe('2\n1\n')
    expect(await handles(...saved)).toEqual(['ESTALE', 'ESTALE'])
    await server.sh('rm /mnt/1')
    await mount()
    expect(await handles(...saved)).toEqual(['ESTALE', 'ESTALE'])
  })

  test("Ganesha's handles work on another gateway, after an eviction and after a new mount", async () => {
    await volume('server1:/data/{1,2}')
    await mount('gv0', 'export,acl,lru-limit=20')
    const other = pool.server(2)
    await other.powerOn()
    await other.mount('gv0', { flags: '--export --acl' })
    await server.sh(
      'mkdir -p /mnt/d/e; cd /mnt/d/e; for n in {0..9}; do printf $n > t$n; mv t$n $n; done',
    )
    await Promise.all([server, other].map(each => startGanesha(each, ganeshaConfiguration('VFS'))))
    const nfs = await new NfsClient(server).mount(server)
    const files: number[] = []
    for (let n = 0; n < 10; n++) files.push(await nfs.call('open', `/d/e/${n}`))
    const check = async (gateway: TestServer): Promise<void> => {
      await nfs.mount(gateway)
      for (const [n, file] of files.entries()) {
        expect(await nfs.call('read', file)).toBe(String(n))
        await nfs.call('write', file, String(n))
      }
    }
    await check(other)
    for (const step of [() => server.sh('touch /mnt/{1..200}'), () => mount('gv0', 'export,acl')]) {
      await killGanesha(server)
      await step()
      await startGanesha(server)
      await check(server)
    }
  })
})
