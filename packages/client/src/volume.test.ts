import { once } from 'node:events'
import * as nodeFs from 'node:fs/promises'
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { dirname, join } from 'node:path'
import { pipeline } from 'node:stream/promises'
import {
  AssertionError,
  type Env,
  Errno,
  type FopName,
  offlineNetwork,
  ROOT_CTX,
  silentLog,
  systemClock,
  systemRandom,
} from '@ashlar/core'
import { removeScratchBricks, ScratchBrick } from '@ashlar/testkit'
import { afterAll, beforeAll, describe, expect, test } from 'vitest'
import { Directory, File, type FsError, Session, Volume } from './index.ts'

afterAll(removeScratchBricks)

const env: Env = {
  clock: systemClock,
  random: systemRandom(),
  log: silentLog,
  network: offlineNetwork,
}

async function scratchVolume(): Promise<{ volume: Volume; session: Session; store: ScratchBrick }> {
  const store = new ScratchBrick(env)
  const graph = store.graph()
  await graph.start()
  const session = new Session({ graph, env, ctx: ROOT_CTX, umask: 0o022 })
  return { volume: new Volume({ session, disconnect: () => graph.stop() }), session, store }
}

/** What node:fs/promises and a Volume both have. */
type Fs = Pick<
  typeof nodeFs,
  | 'access'
  | 'appendFile'
  | 'copyFile'
  | 'link'
  | 'lstat'
  | 'mkdir'
  | 'open'
  | 'opendir'
  | 'readdir'
  | 'readFile'
  | 'readlink'
  | 'rename'
  | 'rm'
  | 'rmdir'
  | 'stat'
  | 'symlink'
  | 'truncate'
  | 'unlink'
  | 'utimes'
  | 'chmod'
  | 'writeFile'
>

/** Each case does something with files under `at` and tells what it saw; both faces must agree. */
const CASES: Readonly<Record<string, (fs: Fs, at: string) => Promise<unknown>>> = {
  'a file that is not there': (fs, at) => fs.readFile(`${at}/no`),
  'a path through a file': async (fs, at) => {
    await fs.writeFile(`${at}/f`, 'x')
    return fs.stat(`${at}/f/under`)
  },
  'a file with a slash behind it': async (fs, at) => {
    await fs.writeFile(`${at}/f`, 'x')
    return fs.stat(`${at}/f/`)
  },
  'the text of a file': async (fs, at) => {
    await fs.writeFile(`${at}/f`, 'grüße')
    return [await fs.readFile(`${at}/f`, 'utf8'), (await fs.stat(`${at}/f`)).size]
  },
  'a file is written again, shorter': async (fs, at) => {
    await fs.writeFile(`${at}/f`, 'a long text')
    await fs.writeFile(`${at}/f`, 'short')
    return fs.readFile(`${at}/f`, { encoding: 'latin1' })
  },
  'pieces from a generator': async (fs, at) => {
    const pieces = function* (): Generator<Buffer> {
      for (let i = 0; i < 5; i++) yield Buffer.from(`${i},`)
    }
    await fs.writeFile(`${at}/f`, pieces())
    return fs.readFile(`${at}/f`, 'utf8')
  },
  appending: async (fs, at) => {
    await fs.appendFile(`${at}/f`, 'one')
    await fs.appendFile(`${at}/f`, 'two')
    return fs.readFile(`${at}/f`, 'utf8')
  },
  'exclusive creation of what is there': async (fs, at) => {
    await fs.writeFile(`${at}/f`, '')
    return fs.open(`${at}/f`, 'wx')
  },
  'writing a directory': (fs, at) => fs.writeFile(at, ''),
  'reading a directory as a file': (fs, at) => fs.readFile(at),
  'a directory twice': async (fs, at) => {
    await fs.mkdir(`${at}/d`)
    return fs.mkdir(`${at}/d`)
  },
  'a directory without a parent': (fs, at) => fs.mkdir(`${at}/a/b`),
  'directories with their parents': async (fs, at) => {
    const first = await fs.mkdir(`${at}/a/b/c`, { recursive: true })
    const again = await fs.mkdir(`${at}/a/b/c`, { recursive: true })
    return [first?.slice(at.length), again, await fs.readdir(`${at}/a`)]
  },
  'directories over a file': async (fs, at) => {
    await fs.writeFile(`${at}/f`, '')
    return fs.mkdir(`${at}/f`, { recursive: true })
  },
  'a listing with types': async (fs, at) => {
    await fs.mkdir(`${at}/d`)
    await fs.writeFile(`${at}/f`, '')
    await fs.symlink('f', `${at}/l`)
    const entries = await fs.readdir(at, { withFileTypes: true })
    return entries
      .map(entry => [entry.name, entry.isFile(), entry.isDirectory(), entry.isSymbolicLink()])
      .sort()
  },
  'a listing of a tree': async (fs, at) => {
    await fs.mkdir(`${at}/a/b`, { recursive: true })
    await fs.writeFile(`${at}/a/b/f`, '')
    return (await fs.readdir(at, { recursive: true })).sort()
  },
  'a tree, entry by entry': async (fs, at) => {
    await fs.mkdir(`${at}/a/b`, { recursive: true })
    for (const name of ['a/b/f', 'a/g', 'h']) await fs.writeFile(`${at}/${name}`, '')
    const seen: string[] = []
    for await (const entry of await fs.opendir(at, { recursive: true }))
      seen.push(`${entry.parentPath.slice(at.length)} ${entry.name}`)
    return seen.sort()
  },
  'names as bytes': async (fs, at) => {
    await fs.writeFile(`${at}/ü`, '')
    return (await fs.readdir(at, 'buffer')).map(name => name.toString('hex'))
  },
  'a flag that there is not': (fs, at) => fs.open(`${at}/f`, 'rx'),
  'a listing of a file': async (fs, at) => {
    await fs.writeFile(`${at}/f`, '')
    return fs.readdir(`${at}/f`)
  },
  'removing a directory that is not empty': async (fs, at) => {
    await fs.mkdir(`${at}/d/e`, { recursive: true })
    return fs.rmdir(`${at}/d`)
  },
  'unlinking what is not there': (fs, at) => fs.unlink(`${at}/no`),
  'rm of a tree': async (fs, at) => {
    await fs.mkdir(`${at}/a/b`, { recursive: true })
    for (let i = 0; i < 40; i++) await fs.writeFile(`${at}/a/b/${i}`, '')
    await fs.symlink('/', `${at}/a/root`)
    await fs.rm(`${at}/a`, { recursive: true })
    return fs.readdir(at)
  },
  'rm of a directory': async (fs, at) => {
    await fs.mkdir(`${at}/d`)
    return fs.rm(`${at}/d`)
  },
  'a signal that was given': async (fs, at) => {
    const signal = AbortSignal.abort()
    await expect(fs.writeFile(`${at}/f`, '', { signal })).rejects.toMatchObject({
      code: 'ABORT_ERR',
    })
    await fs.writeFile(`${at}/f`, 'whole')
    return fs.readFile(`${at}/f`, { signal })
  },
  'a signal that is given on the way': async (fs, at) => {
    const stop = new AbortController()
    const pieces = function* (): Generator<string> {
      yield 'one'
      stop.abort()
      yield 'two'
    }
    return fs.writeFile(`${at}/f`, pieces(), { signal: stop.signal })
  },
  'a NUL in a path': (fs, at) => fs.stat(`${at}/f\0g`),
  'rm of nothing': (fs, at) => fs.rm(`${at}/no`),
  'rm of nothing, forgiven': (fs, at) => fs.rm(`${at}/no`, { force: true }),
  'rename over a file': async (fs, at) => {
    await fs.writeFile(`${at}/a`, 'a')
    await fs.writeFile(`${at}/b`, 'b')
    await fs.rename(`${at}/a`, `${at}/b`)
    return [await fs.readdir(at), await fs.readFile(`${at}/b`, 'utf8')]
  },
  'rename of nothing': (fs, at) => fs.rename(`${at}/a`, `${at}/b`),
  'rename to the same name': async (fs, at) => {
    await fs.mkdir(`${at}/d/e`, { recursive: true })
    await fs.writeFile(`${at}/f`, 'kept')
    await fs.rename(`${at}/d`, `${at}/d`)
    await fs.rename(`${at}/f`, `${at}/d/../f`)
    return [await fs.readdir(`${at}/d`), await fs.readFile(`${at}/f`, 'utf8')]
  },
  'rename of a directory into itself': async (fs, at) => {
    await fs.mkdir(`${at}/d/e`, { recursive: true })
    return fs.rename(`${at}/d`, `${at}/d/e/f`)
  },
  'rename of a directory over one in it': async (fs, at) => {
    await fs.mkdir(`${at}/d/e`, { recursive: true })
    return fs.rename(`${at}/d`, `${at}/d/e`)
  },
  'rename over a directory above': async (fs, at) => {
    await fs.mkdir(`${at}/d/e`, { recursive: true })
    await fs.writeFile(`${at}/d/e/f`, '')
    await fs.symlink('d/e', `${at}/l`)
    return fs.rename(`${at}/l/f`, `${at}/d`)
  },
  'a hard link': async (fs, at) => {
    await fs.writeFile(`${at}/a`, 'same')
    await fs.link(`${at}/a`, `${at}/b`)
    return [(await fs.stat(`${at}/a`)).nlink, await fs.readFile(`${at}/b`, 'utf8')]
  },
  'a hard link over a name': async (fs, at) => {
    await fs.writeFile(`${at}/a`, '')
    await fs.writeFile(`${at}/b`, '')
    return fs.link(`${at}/a`, `${at}/b`)
  },
  'links to links': async (fs, at) => {
    await fs.mkdir(`${at}/d`)
    await fs.writeFile(`${at}/d/f`, 'there')
    await fs.symlink('d', `${at}/one`)
    await fs.symlink('one/../one/./f', `${at}/two`)
    return [
      await fs.readFile(`${at}/two`, 'utf8'),
      await fs.readlink(`${at}/two`),
      (await fs.lstat(`${at}/two`)).isSymbolicLink(),
    ]
  },
  'a circle of links': async (fs, at) => {
    await fs.symlink('b', `${at}/a`)
    await fs.symlink('a', `${at}/b`)
    return fs.stat(`${at}/a`)
  },
  'a file is made behind a dangling link': async (fs, at) => {
    await fs.symlink('target', `${at}/l`)
    await fs.writeFile(`${at}/l`, 'via')
    return [await fs.readFile(`${at}/target`, 'utf8'), (await fs.readdir(at)).sort()]
  },
  'a link to bytes that are no text': async (fs, at) => {
    const target = Buffer.from([0x61, 0xff, 0x62])
    await fs.symlink(target, `${at}/link`)
    return [...(await fs.readlink(`${at}/link`, 'buffer'))]
  },
  'a directory that was closed': async (fs, at) => {
    const dir = await fs.opendir(at)
    await dir.close()
    return dir.read()
  },
  'readlink of a file': async (fs, at) => {
    await fs.writeFile(`${at}/f`, '')
    return fs.readlink(`${at}/f`)
  },
  'a symbolic link over a name': async (fs, at) => {
    await fs.writeFile(`${at}/f`, '')
    return fs.symlink('x', `${at}/f`)
  },
  'a long name': (fs, at) => fs.writeFile(`${at}/${'n'.repeat(256)}`, ''),
  'modes and times': async (fs, at) => {
    await fs.writeFile(`${at}/f`, '', { mode: 0o640 })
    const made = (await fs.stat(`${at}/f`)).mode
    await fs.chmod(`${at}/f`, 0o4711)
    await fs.utimes(`${at}/f`, 12.5, new Date(1e12))
    const { mode, atimeMs, mtime } = await fs.stat(`${at}/f`)
    return [made, mode, atimeMs, mtime.getTime()]
  },
  truncation: async (fs, at) => {
    await fs.writeFile(`${at}/f`, '0123456789')
    await fs.truncate(`${at}/f`, 4)
    await fs.truncate(`${at}/f`, 6)
    return fs.readFile(`${at}/f`, 'latin1')
  },
  'truncation to less than nothing': async (fs, at) => {
    await fs.writeFile(`${at}/f`, '0123456789')
    await fs.truncate(`${at}/f`, -4)
    const handle = await fs.open(`${at}/g`, 'w+')
    await handle.write('0123456789')
    await handle.truncate(-4)
    await handle.close()
    return [(await fs.stat(`${at}/f`)).size, (await fs.stat(`${at}/g`)).size]
  },
  'a copy': async (fs, at) => {
    await fs.writeFile(`${at}/a`, Buffer.alloc(3_000_000, 'ab'))
    await fs.copyFile(`${at}/a`, `${at}/b`)
    return (await fs.readFile(`${at}/a`)).equals(await fs.readFile(`${at}/b`))
  },
  'a copy that must not replace': async (fs, at) => {
    await fs.writeFile(`${at}/a`, '')
    await fs.writeFile(`${at}/b`, '')
    return fs.copyFile(`${at}/a`, `${at}/b`, 1)
  },
  'access to nothing': (fs, at) => fs.access(`${at}/no`),
  'a handle and its position': async (fs, at) => {
    const handle = await fs.open(`${at}/f`, 'w+')
    await handle.write('hello world')
    await handle.write('HELLO', 0)
    const first = await handle.read(Buffer.alloc(5), 0, 5, 0)
    const none = await handle.read({ buffer: Buffer.alloc(4) })
    await handle.truncate(8)
    await handle.datasync()
    const { size } = await handle.stat()
    await handle.close()
    return [first.bytesRead, String(first.buffer), none.bytesRead, size]
  },
  'a handle that is open to be read': async (fs, at) => {
    await fs.writeFile(`${at}/f`, 'x')
    const handle = await fs.open(`${at}/f`)
    try {
      return await handle.write('y')
    } finally {
      await handle.close()
    }
  },
  'a handle twice closed is no trouble to its volume': async (fs, at) => {
    await fs.writeFile(`${at}/f`, 'x')
    const handle = await fs.open(`${at}/f`)
    await handle.close()
    await handle.close()
    return [handle.fd, await fs.readFile(`${at}/f`, 'latin1')]
  },
  'a file outlives its name': async (fs, at) => {
    const handle = await fs.open(`${at}/f`, 'w+')
    await handle.write('still here')
    await fs.unlink(`${at}/f`)
    const { buffer, bytesRead } = await handle.read(Buffer.alloc(20), 0, 20, 0)
    await handle.close()
    return [String(buffer.subarray(0, bytesRead)), await fs.readdir(at)]
  },
  'a copy onto itself': async (fs, at) => {
    await fs.writeFile(`${at}/f`, 'precious')
    await fs.symlink('f', `${at}/also`)
    await fs.link(`${at}/f`, `${at}/hard`)
    for (const name of ['f', 'also', 'hard']) await fs.copyFile(`${at}/f`, `${at}/${name}`)
    return fs.readFile(`${at}/f`, 'utf8')
  },
  'a copy over a longer file': async (fs, at) => {
    await fs.writeFile(`${at}/f`, 'new', { mode: 0o600 })
    await fs.chmod(`${at}/f`, 0o666)
    await fs.writeFile(`${at}/g`, 'old and longer', { mode: 0o700 })
    await fs.copyFile(`${at}/f`, `${at}/g`)
    return [await fs.readFile(`${at}/g`, 'utf8'), (await fs.stat(`${at}/g`)).mode]
  },
  'text in another encoding': async (fs, at) => {
    await fs.writeFile(`${at}/f`, 'c0ff', 'hex')
    await fs.appendFile(`${at}/f`, 'ee', { encoding: 'hex' })
    await fs.appendFile(`${at}/f`, '\xe9', 'latin1')
    return fs.readFile(`${at}/f`, 'base64')
  },
  'what cannot be written, over a file': async (fs, at) => {
    await fs.writeFile(`${at}/f`, 'precious')
    const codes: unknown[] = []
    for (const data of [null, undefined, 5, {}]) {
      await fs.writeFile(`${at}/f`, data as never).catch((error: FsError) => {
        codes.push(error.code)
      })
    }
    return [codes, await fs.readFile(`${at}/f`, 'utf8')]
  },
  'vectors of buffers': async (fs, at) => {
    const handle = await fs.open(`${at}/f`, 'w+')
    await handle.writev([Buffer.from('ab'), Buffer.from('cd')])
    const { bytesRead, buffers } = await handle.readv([Buffer.alloc(3), Buffer.alloc(3)], 0)
    await handle.close()
    return [bytesRead, Buffer.concat(buffers as unknown as Buffer[])]
  },
  lines: async (fs, at) => {
    await fs.writeFile(`${at}/f`, 'one\ntwo\nthree')
    const handle = await fs.open(`${at}/f`)
    const lines: string[] = []
    for await (const line of handle.readLines()) lines.push(line)
    return lines
  },
}

async function outcome(work: Promise<unknown>, at: string): Promise<unknown> {
  try {
    return { value: await work }
  } catch (error) {
    const { code, errno, syscall, path, dest, message } = error as Partial<FsError>
    const relative = (text: string | undefined): string | undefined => text?.replaceAll(at, '')
    return {
      code,
      errno,
      syscall,
      path: relative(path),
      dest: relative(dest),
      message: relative(message),
    }
  }
}

describe('behaves as node:fs/promises does', () => {
  const local = mkdtempSync(join(tmpdir(), 'ashlar-client-'))
  afterAll(() => rmSync(local, { recursive: true, force: true }))
  test.each(Object.keys(CASES).map((name, i) => [name, i] as const))('%s', async (name, i) => {
    const work = CASES[name] as (fs: Fs, at: string) => Promise<unknown>
    const { volume } = await scratchVolume()
    const at = join(local, String(i))
    await nodeFs.mkdir(at)
    await volume.mkdir(at, { recursive: true })
    const ours = await outcome(work(volume as unknown as Fs, at), at)
    const theirs = await outcome(work(nodeFs, at), at)
    expect(ours).toEqual(theirs)
    await volume.unmount()
  })
})

describe('a volume', () => {
  let volume: Volume
  let session: Session
  let store: ScratchBrick
  beforeAll(async () => {
    ;({ volume, session, store } = await scratchVolume())
  })
  afterAll(() => volume.unmount())

  test('streams: a part of a file, and a copy', async () => {
    const content = Buffer.alloc(2_500_000, 'the quick brown fox ')
    await volume.writeFile('/big', content)
    const part: Buffer[] = []
    for await (const piece of volume.createReadStream('/big', { start: 4, end: 8 }))
      part.push(piece as Buffer)
    expect(String(Buffer.concat(part))).toBe('quick')
    await pipeline(volume.createReadStream('/big'), volume.createWriteStream('/big.copy'))
    expect((await volume.readFile('/big.copy')).equals(content)).toBe(true)
  })

  test('streams report when their file is open, and how many bytes they have transferred', async () => {
    const to = volume.createWriteStream('/counted')
    const opened = once(to, 'ready')
    expect(await once(to, 'open')).toEqual([expect.any(Number)])
    await opened
    await pipeline([Buffer.alloc(300_000), Buffer.from('x')], to)
    expect(to.bytesWritten).toBe(300_001)
    const from = volume.createReadStream('/counted', { start: 1 })
    await once(from, 'open')
    for await (const _ of from);
    expect(from.bytesRead).toBe(300_000)
  })

  test('a stream of a missing file fails with the error of open', async () => {
    const reading = (async () => {
      for await (const _ of volume.createReadStream('/none')) expect.unreachable()
    })()
    await expect(reading).rejects.toMatchObject({ code: 'ENOENT', syscall: 'open' })
    await expect(
      pipeline([Buffer.from('x')], volume.createWriteStream('/none/file')),
    ).rejects.toMatchObject({ code: 'ENOENT' })
  })

  test('closing a handle waits for the buffered data of its write stream', async () => {
    const handle = await volume.open('/buffered', 'w')
    const stream = handle.createWriteStream()
    stream.write('one ')
    stream.write('two ')
    stream.end('three')
    await handle.close()
    expect(await volume.readFile('/buffered', 'utf8')).toBe('one two three')
  })

  test('cp rejects a destination that leads into the source through a missing directory', async () => {
    await volume.mkdir('/tree')
    await expect(
      volume.cp('/tree', '/absent/../tree/in', { recursive: true }),
    ).rejects.toMatchObject({ code: 'ERR_FS_CP_EINVAL' })
  })

  test('real paths', async () => {
    await volume.mkdir('/real/dir', { recursive: true })
    await volume.symlink('/real/dir', '/short')
    expect(await volume.realpath('short/.')).toBe('/real/dir')
    expect(await volume.realpath('/short/..')).toBe('/real')
    expect(await volume.realpath('/')).toBe('/')
  })

  test('mkdtemp creates directories with different names', async () => {
    const one = await volume.mkdtemp('/tmp-')
    const two = await volume.mkdtemp('/tmp-')
    expect(one).toMatch(/^\/tmp-[A-Za-z0-9]{6}$/)
    expect(two).not.toBe(one)
    expect((await volume.stat(one)).mode & 0o777).toBe(0o700)
  })

  test('extended attributes', async () => {
    await volume.writeFile('/x', '')
    await volume.xattrs.set('/x', 'user.color', 'blue')
    expect(String(await volume.xattrs.get('/x', 'user.color'))).toBe('blue')
    expect(await volume.xattrs.list('/x')).toContain('user.color')
    await expect(
      volume.xattrs.set('/x', 'user.color', 'red', { only: 'create' }),
    ).rejects.toMatchObject({ code: 'EEXIST', syscall: 'setxattr' })
    await volume.xattrs.remove('/x', 'user.color')
    await expect(volume.xattrs.get('/x', 'user.color')).rejects.toMatchObject({ code: 'ENODATA' })
  })

  test('a directory is read entry by entry', async () => {
    await volume.mkdir('/many')
    const names = Array.from({ length: 500 }, (_, i) => `file-${i}`)
    await Promise.all(names.map(name => volume.writeFile(`/many/${name}`, '')))
    const seen: string[] = []
    for await (const entry of await volume.opendir('/many')) seen.push(entry.name)
    expect(seen.sort()).toEqual(names.sort())
  })

  test('directory and file objects', async () => {
    const local = join(mkdtempSync(join(tmpdir(), 'ashlar-client-')), 'local')
    writeFileSync(local, Buffer.alloc(3_000_000, 1))
    const directory = new Directory(volume, '/objects')
    await directory.create()
    const file = new File(volume, '/objects/file')
    expect(await file.write('grüße')).toBe(7)
    expect(await file.read('utf8')).toBe('grüße')
    expect(await file.writeFile(local)).toBe(3_000_000)
    await expect(file.writeFile(`${local}-not`)).rejects.toMatchObject({ code: 'ENOENT' })
    expect((await file.stat()).size).toBe(3_000_000)
    expect((await directory.entries()).map(entry => entry.name)).toEqual(['file'])
    await file.delete()
    await directory.delete()
    await expect(volume.stat('/objects')).rejects.toMatchObject({ code: 'ENOENT' })
    rmSync(dirname(local), { recursive: true })
  })

  test('an open file survives a graph switch', async () => {
    const handle = await volume.open('/switched', 'w+')
    await handle.write('before ')
    const next = store.graph({ id: 1 })
    await next.start()
    const writing = Array.from({ length: 20 }, (_, i) => handle.write('x', 100 + i))
    await session.switchTo(next)
    await Promise.all(writing)
    await handle.write('after')
    expect(String((await handle.read(Buffer.alloc(12), 0, 12, 0)).buffer)).toBe('before after')
    expect(await volume.readdir('/many')).toHaveLength(500)
    expect((await handle.stat()).size).toBe(120)
    await handle.close()
  })

  test('a file whose brick is down during a graph switch is usable when the brick returns', async () => {
    const handle = await volume.open('/afar', 'w+')
    await handle.write('before')
    const failing = new Map<FopName, Errno>([['lookup', Errno.ENOTCONN]])
    const next = store.graph({ id: 2, failing })
    await next.start()
    await session.switchTo(next)
    await expect(handle.stat()).rejects.toMatchObject({ code: 'ENOTCONN' })
    failing.clear()
    await Promise.all([handle.write('1', 6), handle.write('2', 7), handle.stat()])
    await handle.close()
    expect(await volume.readFile('/afar', 'utf8')).toBe('before12')
  })

  test('a write that failed on the previous graph is reported by the next sync or close', async () => {
    const failing = new Map<FopName, Errno>()
    const full = store.graph({ id: 3, failing })
    await full.start()
    await session.switchTo(full)
    const synced = await volume.open('/synced', 'w')
    const closed = await volume.open('/closed', 'w')
    await synced.write('lost')
    await closed.write('lost')
    failing.set('fsync', Errno.ENOSPC)
    const next = store.graph({ id: 4 })
    await next.start()
    await session.switchTo(next)
    await expect(synced.sync()).rejects.toMatchObject({ code: 'ENOSPC', syscall: 'fsync' })
    await synced.sync()
    await synced.close()
    await expect(closed.close()).rejects.toMatchObject({ code: 'ENOSPC' })
  })

  test('a file that other clients keep replacing is looked up again', async () => {
    const failing = new Map<FopName, Errno>()
    const graph = store.graph({ id: 6, failing })
    await graph.start()
    await session.switchTo(graph)
    await volume.writeFile('/replaced', 'new')
    // A brick of GlusterFS says so of the old one's gfid.
    failing.set('open', Errno.ENOENT)
    const { lookup } = graph.top
    let looks = 0
    graph.top.lookup = (ctx, args) => {
      looks += 1
      if (looks > 4) failing.clear()
      return lookup(ctx, args)
    }
    expect(await volume.readFile('/replaced', 'utf8')).toBe('new')
    failing.set('open', Errno.ENOENT)
    looks = Number.NEGATIVE_INFINITY
    await expect(volume.readFile('/replaced')).rejects.toMatchObject({ code: 'ENOENT' })
  })

  test('a rename to the same name, or into itself, is not sent to the bricks', async () => {
    const failing = new Map<FopName, Errno>([['rename', Errno.EIO]])
    const graph = store.graph({ id: 7, failing })
    await graph.start()
    await session.switchTo(graph)
    await volume.mkdir('/outer/inner', { recursive: true })
    await volume.rename('/outer', '/outer')
    for (const [from, to, code] of [
      ['/outer', '/outer/new', 'EINVAL'],
      ['/outer', '/outer/inner/new', 'EINVAL'],
      ['/outer/inner', '/outer', 'ENOTEMPTY'],
    ] as const)
      await expect(volume.rename(from, to)).rejects.toMatchObject({ code })
  })

  test('calls after unmount fail', async () => {
    const { volume: other } = await scratchVolume()
    const handle = await other.open('/f', 'w')
    await other.unmount()
    await expect(other.readFile('/f')).rejects.toMatchObject({ code: 'EBADF' })
    await expect(handle.write('x')).rejects.toMatchObject({ code: 'EBADF' })
  })
})

test('a violated assertion rejects the call and halts the connection', async () => {
  const graph = new ScratchBrick(env).graph()
  await graph.start()
  const halting: Env = { ...env, halt: () => session.halt() }
  const session = new Session({ graph, env: halting, ctx: ROOT_CTX, umask: 0o022 })
  const volume = new Volume({ session, disconnect: () => graph.stop() })
  graph.top.mkdir = () => Promise.reject(new AssertionError('violated'))
  await expect(volume.mkdir('/d')).rejects.toThrow('violated')
  await expect(volume.stat('/')).rejects.toMatchObject({ code: 'ENOTCONN' })
})
