import { execFile } from 'node:child_process'
import { accessSync, constants, mkdtempSync, rmdirSync, writeFileSync } from 'node:fs'
import * as fs from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { promisify } from 'node:util'
import {
  type Env,
  Errno,
  failure,
  type FopName,
  gfidInode,
  gfidText,
  Iatt,
  SetAttr,
  silentLog,
  systemClock,
  offlineNetwork,
  systemRandom,
} from '@ashlar/core'
import * as sys from '@ashlar/sys'
import {
  lacksPrograms,
  removeScratchBricks,
  ScratchBrick,
  sized,
  skipReason,
  until,
} from '@ashlar/testkit'
import { afterAll, beforeAll, describe, expect, onTestFinished, test, vi } from 'vitest'
import { FuseBridge, type FuseDevice, mountFuse } from '../index.ts'

afterAll(removeScratchBricks)

const run = promisify(execFile)
const KERNEL_MS = 10_000

function mountable(): string | undefined {
  try {
    accessSync('/dev/fuse', constants.R_OK | constants.W_OK)
    return undefined
  } catch (error) {
    return String(error)
  }
}

const obstacle = mountable()
skipReason('the FUSE bridge', obstacle)

const env: Env = {
  clock: systemClock,
  random: systemRandom(),
  log: silentLog,
  network: offlineNetwork,
}

/** Evaluates an expression with `sys` and the file's `path` in a child, whose calls may block. */
async function evaluate(path: string, expression: string): Promise<unknown> {
  const script = `import * as sys from '@ashlar/sys'
    const path = process.argv[1]
    console.log(JSON.stringify(${expression}))`
  const words = ['--input-type=module', '-e', script, path]
  return JSON.parse((await run(process.execPath, words, { cwd: import.meta.dirname })).stdout)
}

/** Node's synchronous calls on our own mount would wait for themselves: everything is awaited. */
describe.skipIf(obstacle !== undefined)('a mounted bridge', () => {
  const mountpoint = mkdtempSync(join(tmpdir(), 'ashlar-fuse-'))
  const store = new ScratchBrick(env)
  const graph = store.graph()
  let device: FuseDevice
  let bridge: FuseBridge
  const at = (...names: string[]): string => join(mountpoint, ...names)

  beforeAll(async () => {
    await graph.start()
    device = await mountFuse({ source: 'here:/memory', mountpoint, log: silentLog })
    bridge = new FuseBridge({ device, graph, env, options: { lruLimit: 1000 } })
    await bridge.ready
  })
  afterAll(async () => {
    await bridge.unmount({ lazy: true })
    await bridge.closed
    rmdirSync(mountpoint)
  })

  /** The child changes into the mount itself: before its exec it would wait for us, and we for it. */
  async function shell(script: string): Promise<string> {
    const { stdout } = await run('bash', ['-ec', `cd ${mountpoint}\n${script}`])
    return stdout.trim()
  }

  test('a directory that is removed while open keeps its times, however late they are reported', async () => {
    await fs.mkdir(at('open'))
    await fs.utimes(at('open'), 1000, 1000)
    await using handle = await fs.open(at('open'))
    const { stat } = graph.top
    using _slow = vi.spyOn(graph.top, 'stat').mockImplementation(async (ctx, args) => {
      await new Promise(resolve => setImmediate(resolve))
      return stat(ctx, args)
    })
    await fs.rmdir(at('open'))
    expect(await handle.stat()).toMatchObject({ nlink: 0, mtimeMs: 1_000_000 })
  })

  test('is listed under its name and type', async () => {
    const mounts = await fs.readFile('/proc/self/mounts', 'utf8')
    expect(mounts).toContain(`here:/memory ${mountpoint} fuse.glusterfs `)
    expect(bridge.status().minor).toBeGreaterThanOrEqual(23)
  })

  test('files are created, written, read, listed, renamed, linked and removed', async () => {
    await fs.mkdir(at('d'))
    await fs.writeFile(at('d', 'a'), 'hello')
    await fs.appendFile(at('d', 'a'), ' world')
    expect(await fs.readFile(at('d', 'a'), 'utf8')).toBe('hello world')
    await fs.link(at('d', 'a'), at('d', 'b'))
    await fs.symlink('b', at('d', 'c'))
    expect(await fs.readlink(at('d', 'c'))).toBe('b')
    expect((await fs.stat(at('d', 'c'))).nlink).toBe(2)
    await fs.rename(at('d', 'b'), at('e'))
    expect((await fs.readdir(at('d'))).sort()).toEqual(['a', 'c'])
    await fs.truncate(at('e'), 5)
    expect(await fs.readFile(at('d', 'a'), 'utf8')).toBe('hello')
    await expect(fs.rmdir(at('d'))).rejects.toMatchObject({ code: 'ENOTEMPTY' })
    await expect(fs.stat(at('nothing'))).rejects.toMatchObject({ code: 'ENOENT' })
    await expect(fs.mkdir(at('d'))).rejects.toMatchObject({ code: 'EEXIST' })
    await fs.rm(at('d'), { recursive: true })
    await fs.unlink(at('e'))
    expect(await fs.readdir(mountpoint)).toEqual([])
    expect(await store.volume.names('/')).toEqual([])
  })

  test('inode numbers are the tails of gfids, and the gfid itself can be queried', async () => {
    await fs.writeFile(at('numbered'), '')
    const { ino, blksize } = await fs.stat(at('numbered'), { bigint: true })
    const { gfid } = await store.volume.stat('/numbered')
    expect(BigInt.asUintN(64, ino)).toBe(gfidInode(gfid))
    expect(blksize).toBe(131_072n)
    expect(
      await evaluate(at('numbered'), "String(sys.lgetxattr(path, 'glusterfs.gfid.string'))"),
    ).toBe(gfidText(gfid))
  })

  test('large writes and reads, in requests of up to a mebibyte, keep every byte', async () => {
    const data = env.random.bytes(5_000_003)
    await fs.writeFile(at('large'), data)
    expect((await fs.readFile(at('large'))).equals(data)).toBe(true)
    await using handle = await fs.open(at('large'), constants.O_RDWR)
    await handle.write(Buffer.from('XYZ'), 0, 3, 3_000_001)
    const batch = Buffer.alloc(5)
    await handle.read(batch, 0, 5, 3_000_000)
    data.write('XYZ', 3_000_001)
    expect(batch.equals(data.subarray(3_000_000, 3_000_005))).toBe(true)
    await handle.close()
    await shell('dd if=large of=copy bs=1M iflag=direct oflag=direct status=none')
    expect((await fs.readFile(at('copy'))).equals(data)).toBe(true)
  })

  test('listings of many entries, with and without attributes, are complete', async () => {
    await fs.mkdir(at('many'))
    const names = Array.from(
      { length: sized(1200, 3000) },
      (_, i) => `entry-${'x'.repeat(i % 50)}-${i}`,
    )
    for (const name of names) await fs.writeFile(at('many', name), '')
    expect((await fs.readdir(at('many'))).sort()).toEqual([...names].sort())
    expect(await shell('ls -l many | wc -l')).toBe(`${names.length + 1}`)
    expect(await shell('find many -type f | wc -l')).toBe(`${names.length}`)
    await fs.rm(at('many'), { recursive: true })
  }, 120_000)

  test('a change during a listing is not undone when the listing continues', async () => {
    await fs.mkdir(at('listed'))
    const name = (i: number): string => at('listed', `${'n'.repeat(200)}-${i}`)
    for (let i = 0; i < 400; i++) await fs.writeFile(name(i), `old ${i}`)
    const listing = await fs.opendir(at('listed'), { bufferSize: 1 })
    await listing.read()
    await fs.rename(name(399), at('listed', 'renamed'))
    await fs.appendFile(name(398), ' and more')
    await fs.truncate(name(397), 1)
    await fs.writeFile(name(396), 'something longer')
    for await (const _entry of listing);
    await expect(fs.stat(name(399))).rejects.toMatchObject({ code: 'ENOENT' })
    expect(await fs.readFile(name(398), 'utf8')).toBe('old 398 and more')
    expect((await fs.stat(name(397))).size).toBe(1)
    expect(await fs.readFile(name(396), 'utf8')).toBe('something longer')
    await fs.writeFile(name(399), 'another file')
    expect(await fs.readFile(at('listed', 'renamed'), 'utf8')).toBe('old 399')
    await fs.rm(at('listed'), { recursive: true })
  })

  test.skipIf(process.getuid?.() !== 0)(
    'chgrp clears setgid only for an owner outside the group',
    async () => {
      const modes = await shell(`for group in 1235 1236; do
      touch setgid; chown 1234:$group setgid; chmod 2644 setgid
      setpriv --reuid=1234 --regid=1234 --groups=1235 chgrp 1234 setgid
      stat -c %a:%g setgid; rm setgid
    done`)
      expect(modes).toBe('2644:1234\n644:1234')
    },
  )

  test('after a rename with an unknown outcome the old name is looked up again', async () => {
    await fs.writeFile(at('draft'), 'new')
    await fs.writeFile(at('file'), 'old')
    const { rename } = graph.top
    graph.top.rename = async (ctx, args) => {
      await rename(ctx, args)
      return failure(Errno.ENOTCONN)
    }
    using notify = vi.spyOn(device, 'notifyEach')
    await expect(fs.rename(at('draft'), at('file'))).rejects.toMatchObject({ code: 'ENOTCONN' })
    graph.top.rename = rename
    // The kernel takes the invalidations only after the rename has released the directory's lock.
    await Promise.all(notify.mock.results.map(({ value }) => value))
    await fs.writeFile(at('draft'), 'other')
    expect(await fs.readFile(at('file'), 'utf8')).toBe('new')
    await fs.rm(at('draft'))
    await fs.rm(at('file'))
  })

  test.each(['writeFile', 'truncate'])(
    '%s of the old name spares a renamed file while the invalidation is late',
    async call => {
      await fs.writeFile(at('draft'), 'new')
      const { rename } = graph.top
      using _rename = vi.spyOn(graph.top, 'rename').mockImplementation(async (ctx, args) => {
        await rename(ctx, args)
        return failure(Errno.ENOTCONN)
      })
      let release = () => {}
      const late = new Promise<number[]>(resolve => (release = () => resolve([])))
      using _notify = vi.spyOn(device, 'notifyEach').mockReturnValue(late)
      try {
        await expect(fs.rename(at('draft'), at('file'))).rejects.toMatchObject({ code: 'ENOTCONN' })
        expect(await fs.readFile(at('file'), 'utf8')).toBe('new')
        if (call === 'writeFile') await fs.writeFile(at('draft'), 'other')
        // Node's own truncate opens the file.
        else await run('perl', ['-e', 'truncate $ARGV[0], 0', at('draft')])
        expect(await fs.readFile(at('file'), 'utf8')).toBe('new')
      } finally {
        release()
        for (const name of ['draft', 'file']) await fs.rm(at(name), { force: true })
      }
    },
  )

  test('a lookup bypasses the caches while the kernel still has the entry from its create', async () => {
    for (const name of ['now', 'later']) await fs.mkdir(at(name))
    const { lookup } = graph.top
    const asked = new Map<string, boolean>()
    graph.top.lookup = (ctx, args) => {
      asked.set(args.loc.name, args.xdata?.has('glusterfs.open-fd-count') === true)
      return lookup(ctx, args)
    }
    await expect(fs.mkdir(at('now'))).rejects.toMatchObject({ code: 'EEXIST' })
    await until('the kernel asks by itself', KERNEL_MS, async () => {
      await fs.stat(at('later'))
      return asked.has('later')
    })
    graph.top.lookup = lookup
    expect([...asked]).toEqual([
      ['now', true],
      ['later', false],
    ])
    for (const name of ['now', 'later']) await fs.rmdir(at(name))
  })

  test('a tree can be removed from within, by a path that leads out of it', async () => {
    await shell('mkdir -p tree/within; touch tree/within/file; cd tree/within; rm -r ../../tree')
    expect(await fs.readdir(mountpoint)).not.toContain('tree')
  })

  test('a file without a name lives on while it is open', async () => {
    await using handle = await fs.open(at('brief'), 'w+')
    await handle.write('kept')
    await fs.unlink(at('brief'))
    expect((await handle.stat()).nlink).toBe(0)
    await handle.chmod(0o600)
    await handle.truncate(2)
    expect((await handle.stat()).size).toBe(2)
    await handle.close()
    await expect(fs.stat(at('brief'))).rejects.toMatchObject({ code: 'ENOENT' })
  })

  test('modes, owners, times and special files', async () => {
    await fs.writeFile(at('attrs'), '')
    await fs.chmod(at('attrs'), 0o4751)
    await fs.utimes(at('attrs'), 1_234_567_890.5, -100.25)
    const stat = await fs.stat(at('attrs'), { bigint: true })
    expect(stat.mode & 0o7777n).toBe(0o4751n)
    expect(stat.atimeNs).toBe(1_234_567_890_500_000_000n)
    expect(
      await shell('mkfifo fifo; test -p fifo; umask 027; mkdir masked; stat -c %a masked'),
    ).toBe('750')
    expect(await shell('stat -f -c "%s %l %b" .')).toBe(
      `4096 255 ${(await fs.statfs(store.directory)).blocks}`,
    )
  })

  test('extended attributes', async () => {
    await fs.writeFile(at('x'), '')
    const steps = [
      ["sys.lsetxattr(path, 'user.k', Buffer.from('value'))", 0],
      ["sys.lsetxattr(path, 'user.l', Buffer.from('0001ff', 'hex'))", 0],
      ["sys.lgetxattr(path, 'user.k').toString()", 'value'],
      ["sys.lgetxattr(path, 'user.l').toString('hex')", '0001ff'],
      ['sys.llistxattr(path).filter(name => /^user/.test(name)).sort()', ['user.k', 'user.l']],
      ["sys.lremovexattr(path, 'user.k')", 0],
      ["sys.lgetxattr(path, 'user.k')", -Errno.ENODATA],
      ["sys.lsetxattr(path, 'trusted.gfid', Buffer.from('x'))", -Errno.EPERM],
      ["sys.lgetxattr(path, 'security.capability')", -Errno.ENODATA],
      ["sys.lgetxattr(path, 'system.posix_acl_access')", -Errno.ENODATA],
    ] as const
    const results = await evaluate(at('x'), `[${steps.map(([call]) => call).join()}]`)
    expect(results).toEqual(steps.map(([, result]) => result))
  })

  test.skipIf(lacksPrograms('python3'))('fallocate, holes and seeking', async () => {
    const result = await shell(`
      dd if=/dev/urandom of=f bs=64K count=8 status=none
      fallocate -p -o 65536 -l 65536 f
      cmp -n 65536 <(dd if=f bs=64K skip=1 count=1 status=none) /dev/zero && stat -c %s f
      fallocate -z -n -o 458752 -l 1000000 f; stat -c %s f
      cmp <(dd if=f bs=64K skip=7 count=1 status=none) <(head -c 65536 /dev/zero)
      fallocate -z -o 500000 -l 100000 f; stat -c %s f
      fallocate -l 700000 f; stat -c %s f
      fallocate -n -l 900000 f; stat -c %s f`)
    expect(result.split('\n')).toEqual(['524288', '524288', '600000', '700000', '700000'])
    const seeks = await shell(
      `truncate -s 1M h; dd if=/dev/urandom of=h bs=64K count=1 seek=2 conv=notrunc status=none; ` +
        `python3 -c "import os; fd = os.open('h', 0); print(os.lseek(fd, 0, os.SEEK_DATA), os.lseek(fd, 131073, os.SEEK_HOLE))"`,
    )
    expect(seeks).toBe('131072 196608')
    expect(
      await shell(
        `python3 -c "import os; os.lseek(os.open('h', 0), -1, os.SEEK_HOLE)" 2>&1 | tail -1`,
      ),
    ).toContain('No such device or address')
  })

  test.skipIf(lacksPrograms('python3'))(
    'copy_file_range and names refused by rename flags',
    async () => {
      expect(
        await shell(`python3 - <<'EOF'
import os, ctypes
open('from', 'wb').write(os.urandom(300000))
a, b = os.open('from', os.O_RDONLY), os.open('to', os.O_CREAT | os.O_WRONLY)
print(os.copy_file_range(a, b, 200000, 100, 7), os.path.getsize('to'))
libc = ctypes.CDLL(None, use_errno=True)
for flags in (1, 2):
    r = libc.renameat2(-100, b'from', -100, b'to', flags)
    print(r, ctypes.get_errno())
EOF
cmp -n 200000 <(tail -c +101 from) <(tail -c +8 to); cmp -n 199993 <(tail -c +101 from) <(tail -c +8 to)`),
      ).toBe('200000 200007\n-1 17\n-1 22')
    },
  )

  test('a write by an unprivileged user clears the set-user-id bit', async () => {
    if (sys.geteuid() !== 0) return
    expect(
      await shell(`
        chmod 777 .; touch s; chmod 6777 s; setpriv --reuid 1234 --clear-groups sh -c 'echo x >> s'; stat -c %a s
        chmod 6777 s; setpriv --reuid 1234 --clear-groups truncate -s 0 s; stat -c %a s
        chmod 6777 s; setpriv --reuid 1234 --clear-groups sh -c ': > s'; stat -c %a s
        chmod 6777 s; echo root >> s; stat -c %a s
        chmod 2767 s; setpriv --reuid 1234 --clear-groups sh -c 'echo x >> s'; stat -c %a s
        chown 5:5 s; stat -c '%a %u' s`),
    ).toBe(['777', '777', '777', '6777', '2767', '2767 5'].join('\n'))
  })

  test('a change by a user outside the group clears a set-group-id bit without execute', async () => {
    if (sys.geteuid() !== 0) return
    expect(
      await shell(`
        touch g; chmod 2666 g
        setpriv --reuid 1234 --regid 1234 --groups 0 truncate -s 1 g; stat -c %a g
        setpriv --reuid 1234 --regid 1234 --clear-groups truncate -s 2 g; stat -c %a g; rm g`),
    ).toBe('2666\n666')
  })

  test('an ACL keeps its permission bits when it clears the set-group-id bit', async () => {
    if (sys.geteuid() !== 0) return
    const own = new ScratchBrick(env).graph()
    await own.start()
    const path = mkdtempSync(join(tmpdir(), 'ashlar-fuse-'))
    const mounted = await mountFuse({ source: 'here:/acl', mountpoint: path, log: silentLog })
    const withAcls = new FuseBridge({ device: mounted, graph: own, env, options: { acl: true } })
    onTestFinished(async () => {
      await withAcls.unmount({ lazy: true })
      await withAcls.closed
      rmdirSync(path)
    })
    await withAcls.ready
    // u::rwx,g::---,o::---, which a brick's file system turns into permission bits.
    const acl = '0200000001000700ffffffff04000000ffffffff20000000ffffffff'
    const stat = Object.assign(new Iatt(), { mode: 0o102700 })
    using _brick = vi
      .spyOn(own.top, 'setxattr')
      .mockImplementation((ctx, { loc }) =>
        own.top.setattr(ctx, { loc, stat, valid: SetAttr.MODE }),
      )
    await shell(`cd ${path}; touch f; chown 5:5 f; chmod 2777 f`)
    const setAcl = `sys.lsetxattr(path, 'system.posix_acl_access', Buffer.from('${acl}', 'hex'))`
    const asOwner = `(process.setgroups([]), process.setuid(5), ${setAcl})`
    expect(await evaluate(join(path, 'f'), asOwner)).toBe(0)
    expect(await shell(`stat -c %a ${path}/f`)).toBe('700')
  })

  test.skipIf(lacksPrograms('python3'))(
    'locks exclude, wait, and are cancelled by a signal',
    async () => {
      await fs.writeFile(at('locked'), '')
      const output = await shell(`python3 - <<'EOF'
import fcntl, os, signal, struct, subprocess, sys, time
f = open('locked', 'r+')
fcntl.lockf(f, fcntl.LOCK_EX, 100, 50)
code = '''
import fcntl, signal, sys
f = open("locked", "r+")
try:
    fcntl.lockf(f, fcntl.LOCK_EX | fcntl.LOCK_NB, 10, 60)
    print("got it")
except OSError as e:
    print("refused", e.errno)
sys.stdout.flush()
class Alarm(Exception): pass
def alarm(*_): raise Alarm()
signal.signal(signal.SIGALRM, alarm)
signal.setitimer(signal.ITIMER_REAL, 0.2)
try:
    fcntl.lockf(f, fcntl.LOCK_EX, 10, 60)
    print("granted")
except Alarm:
    print("interrupted")
sys.stdout.flush()
fcntl.lockf(f, fcntl.LOCK_EX, 10, 60)
print("granted at last")
'''
child = subprocess.Popen([sys.executable, '-c', code], stdout=subprocess.PIPE, text=True)
for _ in range(2): print(child.stdout.readline().strip())
time.sleep(0.1)
fcntl.lockf(f, fcntl.LOCK_UN, 100, 50)
print(child.stdout.readline().strip())
child.wait()
fcntl.flock(f, fcntl.LOCK_EX)
g = open('locked')
try: fcntl.flock(g, fcntl.LOCK_SH | fcntl.LOCK_NB)
except OSError as e: print('flock', e.errno)
f.close()
fcntl.flock(g, fcntl.LOCK_EX | fcntl.LOCK_NB)
print('flock free')
EOF`)
      expect(output.split('\n')).toEqual([
        'refused 11',
        'interrupted',
        'granted at last',
        'flock 11',
        'flock free',
      ])
    },
  )

  test('the kernel drops invalidated entries and pages', async () => {
    await fs.writeFile(at('watched'), 'before')
    await using handle = await fs.open(at('watched'), 'r')
    expect(await handle.readFile('utf8')).toBe('before')
    // Somebody else changes the file, keeping size and time: only the news can tell.
    const { gfid } = await store.volume.stat('/watched')
    writeFileSync(`${store.directory}/watched`, 'after!')
    const inode = graph.inodes.find(gfid)
    expect(inode).toBeDefined()
    bridge.graphEvent({ kind: 'inode-invalidate', inode: inode as NonNullable<typeof inode> })
    const text = Buffer.alloc(6)
    await expect
      .poll(async () => {
        await handle.read(text, 0, 6, 0)
        return text.toString()
      })
      .toBe('after!')
    await handle.close()
  })

  test('a lock and the lru limit leave a working directory and a mount point in place', async context => {
    context.skip(process.getuid?.() !== 0, 'mounting a tmpfs needs root')
    const script = `mkdir -p app/src app/cache app/many; mount -t tmpfs none app/cache; cd app/src
      flock ../lock true; (cd ../many; touch $(seq 1200)); /bin/pwd; stat -fc %T ../cache`
    await fs.writeFile(at('script'), script)
    expect(await shell('unshare --mount bash -e script')).toBe(`${at('app', 'src')}\ntmpfs`)
    await shell('rm -r app script')
  })

  test('beyond the lru limit the kernel is requested to forget inodes', async () => {
    await fs.mkdir(at('crowd'))
    for (let i = 0; i < 1500; i++) await fs.writeFile(at('crowd', `${i}`), '')
    await expect
      .poll(() => graph.inodes.lru.size + graph.inodes.invalidating.size)
      .toBeLessThan(1200)
    await fs.rm(at('crowd'), { recursive: true })
    await expect.poll(() => bridge.status().nodes).toBeLessThan(200)
  })

  test('open files, locks and entries survive a graph switch', async () => {
    await fs.mkdir(at('deep'))
    await using handle = await fs.open(at('deep', 'file'), 'w+')
    await handle.write('one ')
    const next = store.graph({ id: 1 })
    await next.start()
    const busy = fs.readFile(at('large'))
    await bridge.switchGraph(next)
    expect((await busy).length).toBe(5_000_003)
    await handle.write('two')
    const text = Buffer.alloc(7)
    await handle.read(text, 0, 7, 0)
    expect(text.toString()).toBe('one two')
    await fs.rename(at('deep', 'file'), at('deep', 'moved'))
    expect((await handle.stat()).size).toBe(7)
    await handle.close()
    expect(await fs.readdir(at('deep'))).toEqual(['moved'])
    await fs.rm(at('deep'), { recursive: true })
    expect(bridge.graph).toBe(next)
  })

  test('a file whose brick is down during a graph switch is usable when the brick returns', async () => {
    await using handle = await fs.open(at('afar'), 'w+')
    await handle.write('before')
    await handle.sync()
    const failing = new Map<FopName, Errno>([['lookup', Errno.ENOTCONN]])
    const next = store.graph({ id: 2, failing })
    await next.start()
    await bridge.switchGraph(next)
    const text = Buffer.alloc(6)
    await expect(handle.read(text, 0, 6, 0)).rejects.toMatchObject({ code: 'ENOTCONN' })
    failing.clear()
    await expect
      .poll(() => handle.read(text, 0, 6, 0).catch(() => undefined), { timeout: 5000 })
      .toMatchObject({ bytesRead: 6 })
    expect(text.toString()).toBe('before')
    await handle.write(' and after')
    await handle.close()
    expect(await fs.readFile(at('afar'), 'utf8')).toBe('before and after')
  })

  test('a write that failed on the previous graph is reported by the next sync', async () => {
    const failing = new Map<FopName, Errno>()
    const full = store.graph({ id: 3, failing })
    await full.start()
    await bridge.switchGraph(full)
    await using handle = await fs.open(at('late'), 'w')
    await handle.write('lost')
    failing.set('fsync', Errno.ENOSPC)
    const next = store.graph({ id: 4 })
    await next.start()
    await bridge.switchGraph(next)
    await expect(handle.sync()).rejects.toMatchObject({ code: 'ENOSPC' })
    await handle.sync()
    await handle.close()
  })

  test('unmounting fails for a busy mount, and succeeds for an idle one', async () => {
    await using handle = await fs.open(at('large'), 'r')
    if (sys.geteuid() === 0) expect(await bridge.unmount()).toBe(-16)
    await handle.close()
    await expect.poll(() => bridge.unmount()).toBe(0)
    await bridge.closed
    expect(bridge.status().files).toBe(0)
    expect(await fs.readFile('/proc/self/mounts', 'utf8')).not.toContain(mountpoint)
  })
})
