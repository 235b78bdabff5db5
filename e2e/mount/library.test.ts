// Differential test of the library: every method of Node's fs/promises and FileHandle runs on a real volume
// and on a local directory, and the results and error codes must be equal. DIFFERENCES has the exceptions,
// which packages/client/README.md lists too.
import { once } from 'node:events'
import * as nodeFs from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { finished } from 'node:stream/promises'
import { Cluster, within } from '@ashlar/testkit'
import { connect, constants, type Volume } from 'ashlar'
import { afterAll, beforeAll, describe, expect, test } from 'vitest'
import { obstacle } from '../support/mounted.ts'

type Fs = typeof nodeFs
/** `at` holds the file `f` ("one\ntwo\n"), the directory `d` with the file `g`, and the link `l` to `f`. */
type Case = (fs: Fs, at: string) => Promise<unknown>
type HandleCase = (handle: nodeFs.FileHandle, fs: Fs, at: string) => Promise<unknown>

/** Shorter than the watcher's rescan interval, so only an upcall can cause an event in time. */
const EVENT_MS_MAX = 9_000

const codeOf = (error: NodeJS.ErrnoException): unknown => error.code ?? error.message
const attempt = (call: () => unknown): Promise<unknown> =>
  Promise.resolve().then(call).catch(codeOf)
const pick = (from: object, ...keys: string[]): unknown[] => keys.map(key => Reflect.get(from, key))
const typesOf = (from: object, keys: string): string[] =>
  pick(from, ...keys.split(' ')).map(value => typeof value)
const STAT_FIELDS =
  'dev ino mode nlink uid gid rdev size blksize blocks atimeMs mtimeMs ctimeMs birthtimeMs mtimeNs mtime'

/** Runs `cp` with paths relative to `at`; the caller compares the resulting trees. */
const cp =
  (source: string, destination: string, options?: object): Case =>
  (fs, at) =>
    fs.cp(`${at}/${source}`, `${at}/${destination}`, options)

const METHODS: Record<string, Case[]> = {
  access: [(fs, at) => fs.access(`${at}/f`, fs.constants.R_OK), (fs, at) => fs.access(`${at}/no`)],
  appendFile: [(fs, at) => fs.appendFile(`${at}/f`, '6869', 'hex')],
  chmod: [(fs, at) => fs.chmod(`${at}/l`, 0o600)],
  chown: [(fs, at) => fs.chown(`${at}/l`, 12, 34)],
  constants: [fs => Promise.resolve({ ...fs.constants })],
  copyFile: [
    (fs, at) => fs.copyFile(`${at}/f`, `${at}/copy`),
    (fs, at) => fs.copyFile(`${at}/f`, `${at}/d/g`, constants.COPYFILE_EXCL),
  ],
  cp: [
    cp('f', 'new/parent/f'),
    cp('f', 'd/g'),
    cp('f', 'd/g', { force: false }),
    cp('f', 'd/g', { force: false, errorOnExist: true }),
    cp('f', 'f'),
    cp('f', 'd'),
    cp('no', 'copy'),
    cp('d', 'copy'),
    cp('d', 'f', { recursive: true }),
    cp('d', 'copy', { recursive: true }),
    cp('d', 'd/new/inside', { recursive: true }),
    cp('d', 'copy', { recursive: true, filter: (path: string) => !path.endsWith('/g') }),
    cp('l', 'copy'),
    cp('l', 'd/g'),
    cp('l', 'copy', { verbatimSymlinks: true }),
    cp('l', 'copy', { dereference: true }),
    cp('l', 'copy', { dereference: true, verbatimSymlinks: true }),
    cp('f', 'copy', { recursive: 1 }),
    cp('f', 'copy', { filter: 1 }),
    async (fs, at) => {
      await fs.symlink('d', `${at}/alias`)
      await fs.cp(`${at}/d`, `${at}/alias/inside`, { recursive: true })
    },
    async (fs, at) => {
      await fs.utimes(`${at}/f`, 1000, 2000)
      await fs.cp(`${at}/f`, `${at}/copy`, { preserveTimestamps: true })
      return (await fs.stat(`${at}/copy`)).mtimeMs
    },
  ],
  lchown: [(fs, at) => fs.lchown(`${at}/l`, 12, 34)],
  link: [(fs, at) => fs.link(`${at}/f`, `${at}/h`), (fs, at) => fs.link(`${at}/d`, `${at}/h`)],
  lstat: [async (fs, at) => pick(await fs.lstat(`${at}/l`, { bigint: true }), 'mode', 'size')],
  lutimes: [
    async (fs, at) => {
      await fs.lutimes(`${at}/l`, 1000, 2000)
      return (await fs.lstat(`${at}/l`)).mtimeMs
    },
  ],
  mkdir: [
    (fs, at) => fs.mkdir(`${at}/a/b`, { recursive: true, mode: 0o700 }),
    (fs, at) => fs.mkdir(`${at}/d`),
  ],
  mkdtemp: [
    async (fs, at) => {
      const path = await fs.mkdtemp(`${at}/t`, 'buffer')
      await fs.rmdir(path)
      return path.length - at.length
    },
  ],
  mkdtempDisposable: [
    async (fs, at) => {
      await using made = await fs.mkdtempDisposable(`${at}/t`)
      await fs.writeFile(`${made.path}/f`, 'content')
      return [made.path.length - at.length, (await fs.stat(made.path)).mode]
    },
    async (fs, at) => {
      const made = await fs.mkdtempDisposable(`${at}/t`)
      return [await made.remove(), await made.remove()]
    },
  ],
  mkstemp: [String, (text: string) => Buffer.from(text)].map(typed => async (fs, at) => {
    const { path, handle } = await fs.mkstemp(typed(`${at}/t`))
    await handle.write('content')
    const { buffer } = await handle.read(Buffer.alloc(4), 0, 4, 0)
    const { mode } = await fs.stat(path)
    await handle.close()
    await fs.unlink(path)
    return [typeof path, path.length - at.length, buffer, mode]
  }),
  open: [(fs, at) => fs.open(`${at}/f`, 'wx'), (fs, at) => fs.open(`${at}/d`, 'w')],
  opendir: [
    async (fs, at) => {
      const names = []
      for await (const entry of await fs.opendir(at, { encoding: 'hex' })) names.push(entry.name)
      return names.toSorted()
    },
  ],
  readFile: (['utf16le', 'latin1', 'base64url', 'hex', 'ascii', null] as const).map(
    encoding => (fs, at) => fs.readFile(`${at}/l`, { encoding }),
  ),
  readdir: [
    async (fs, at) => (await fs.readdir(at, { recursive: true })).toSorted(),
    async (fs, at) => (await fs.readdir(at, { encoding: 'base64' })).toSorted(),
    (fs, at) => fs.readdir(`${at}/d`, 'buffer'),
    (fs, at) => fs.readdir(`${at}/f`),
  ],
  readlink: [(fs, at) => fs.readlink(`${at}/l`, 'hex'), (fs, at) => fs.readlink(`${at}/f`)],
  realpath: [(fs, at) => fs.realpath(`${at}/d/../l`)],
  rename: [
    (fs, at) => fs.rename(`${at}/f`, `${at}/d/g`),
    (fs, at) => fs.rename(`${at}/d`, `${at}/f`),
  ],
  rm: [(fs, at) => fs.rm(`${at}/d`, { recursive: true }), (fs, at) => fs.rm(`${at}/d`)],
  rmdir: [(fs, at) => fs.rmdir(`${at}/d`)],
  stat: [
    async (fs, at) => typesOf(await fs.stat(`${at}/l`), STAT_FIELDS),
    async (fs, at) => typesOf(await fs.stat(`${at}/l`, { bigint: true }), STAT_FIELDS),
  ],
  statfs: [
    async (fs, at) =>
      typesOf(await fs.statfs(at, { bigint: true }), 'type bsize blocks bfree bavail files ffree'),
  ],
  symlink: [(fs, at) => fs.symlink('d', `${at}/new`), (fs, at) => fs.symlink('d', `${at}/l`)],
  truncate: [(fs, at) => fs.truncate(`${at}/f`, 20)],
  unlink: [(fs, at) => fs.unlink(`${at}/l`), (fs, at) => fs.unlink(`${at}/d`)],
  utimes: [
    async (fs, at) => {
      await fs.utimes(`${at}/l`, new Date(1500), '2.25')
      return pick(await fs.stat(`${at}/f`), 'atime', 'mtime')
    },
  ],
  watch: [
    (fs, at) => firstEvent(fs, at, () => fs.mkdir(`${at}/new`)),
    (fs, at) => firstEvent(fs, at, () => fs.unlink(`${at}/l`)),
    (fs, at) => firstEvent(fs, `${at}/f`, () => fs.appendFile(`${at}/f`, 'more')),
    (fs, at) => fs.watch(`${at}/no`).next(),
    (fs, at) => fs.watch(at, { signal: AbortSignal.abort() }).next(),
  ],
  writeFile: [
    (fs, at) => fs.writeFile(`${at}/new`, 'grüße', { encoding: 'utf16le', mode: 0o640 }),
    ({ writeFile }, at) => writeFile(`${at}/new`, 'taken off the object'),
  ],
}

const HANDLE_METHODS: Record<string, HandleCase[]> = {
  appendFile: [h => h.appendFile('x')],
  chmod: [h => h.chmod(0o604)],
  chown: [h => h.chown(12, 34)],
  close: [
    async h => {
      let events = 0
      ;(h as unknown as NodeJS.EventEmitter).on('close', () => events++)
      const { close } = h as { close: () => Promise<void> }
      await close()
      await close()
      return [events, h.fd, await attempt(() => h.stat())]
    },
  ],
  createReadStream: [
    async h => [await h.createReadStream({ start: 1, end: 5, encoding: 'hex' }).toArray(), h.fd],
    async h => {
      const stream = h.createReadStream({ autoClose: false })
      return [await new Promise(resolve => stream.close(resolve)).then(String), h.fd]
    },
    async h => {
      const stream = h.createReadStream()
      await Promise.all([once(stream, 'close'), h.close()])
      return stream.destroyed
    },
  ],
  createWriteStream: [
    async h => {
      const stream = h.createWriteStream({ start: 2 }).end('abc')
      await finished(stream)
      return [stream.bytesWritten, h.fd]
    },
    async h => {
      const stream = h.createWriteStream({ autoClose: false })
      stream.write('buffered')
      return [await new Promise(resolve => stream.close(resolve)).then(String), h.fd]
    },
  ],
  datasync: [h => h.datasync()],
  fd: [h => Promise.resolve(h.fd >= 0)],
  read: [h => h.read(Buffer.alloc(6), 1, 4, 2)],
  readFile: [h => h.readFile('base64')],
  readLines: [
    async h => {
      const lines = []
      for await (const line of h.readLines()) lines.push(line)
      return lines
    },
  ],
  readableWebStream: [
    async h => [
      await new Response(h.readableWebStream({ type: 'bytes' }) as ReadableStream).text(),
      await attempt(() => h.readableWebStream()),
    ],
    async h => {
      const reader = h.readableWebStream({ type: 'bytes' }).getReader({ mode: 'byob' })
      const { value } = await reader.read(new Uint8Array(3))
      await reader.cancel()
      return value
    },
    h => h.close().then(() => h.readableWebStream()),
  ],
  readv: [async h => ({ ...(await h.readv([Buffer.alloc(3), Buffer.alloc(9)], 1)) })],
  stat: [async h => pick(await h.stat({ bigint: true }), 'mode', 'size', 'nlink')],
  sync: [h => h.sync()],
  truncate: [h => h.truncate(2)],
  utimes: [h => h.utimes(1, 2).then(async () => (await h.stat()).mtimeMs)],
  write: [h => h.write('é', 3, 'latin1'), h => h.write(Buffer.from('abc'), 1, 2, 20)],
  writeFile: [h => h.writeFile(['a', 'b'])],
  writev: [h => h.writev([Buffer.from('a'), Buffer.from('bc')], 1)],
}

/** Members that have no differential case, with the reason. */
const DIFFERENCES = {
  lchmod: 'Node implements it on macOS only; tested on the volume alone',
  getAsyncId: "an undocumented part of Node's async hooks",
  glob: 'the library lacks it',
}

async function firstEvent(fs: Fs, path: string, change: () => Promise<unknown>): Promise<unknown> {
  const stop = new AbortController()
  const watcher = fs.watch(path, { signal: stop.signal })
  const first = watcher.next()
  await (watcher as { ready?: () => Promise<void> }).ready?.()
  await change()
  const { value } = await within('an event', EVENT_MS_MAX, first)
  stop.abort()
  return [{ ...value }, await attempt(() => watcher.next())]
}

/** Names, modes, owners and contents of everything below `at`. */
async function tree(fs: Fs, at: string): Promise<unknown[]> {
  const names = (await fs.readdir(at)).toSorted()
  return Promise.all(
    names.map(async name => {
      const path = `${at}/${name}`
      const stats = await fs.lstat(path)
      const content = stats.isDirectory()
        ? await tree(fs, path)
        : stats.isFile()
          ? [stats.nlink, await fs.readFile(path, 'latin1')]
          : await fs.readlink(path)
      return [name, stats.mode, stats.uid, stats.gid, content]
    }),
  )
}

describe.skipIf(obstacle !== undefined || process.getuid?.() !== 0)('the library', () => {
  let cluster: Cluster
  let volume: Volume
  /** The same path locally and in the volume, so that results with paths are comparable. */
  let base: string
  let directories = 0

  async function prepare(fs: Fs, at: string): Promise<void> {
    await fs.mkdir(`${at}/d`, { recursive: true })
    await Promise.all([
      fs.writeFile(`${at}/f`, 'one\ntwo\n'),
      fs.writeFile(`${at}/d/g`, 'other'),
      fs.symlink('f', `${at}/l`),
    ])
  }

  async function compare(run: Case): Promise<void> {
    const at = `${base}/${directories++}`
    const outcome = async (fs: Fs): Promise<unknown> => {
      await prepare(fs, at)
      return [await attempt(() => run(fs, at)), await tree(fs, at)]
    }
    expect(await outcome(volume as unknown as Fs), String(run)).toEqual(await outcome(nodeFs))
  }

  beforeAll(async () => {
    cluster = await Cluster.start()
    await cluster.volume('gv0', 2, { 'features.cache-invalidation': 'on' })
    volume = await connect({ server: cluster.host, port: cluster.port, volume: 'gv0' })
    base = await nodeFs.realpath(await nodeFs.mkdtemp(`${tmpdir()}/ashlar-library-`))
  })
  afterAll(async () => {
    await volume?.unmount()
    await cluster?.[Symbol.asyncDispose]()
    if (base) await nodeFs.rm(base, { recursive: true })
  })

  test('every member of fs/promises and FileHandle has a case', async () => {
    await using handle = await nodeFs.open(base)
    const untested = (members: string[], cases: object): string[] =>
      members.filter(name => !(name in cases || name in DIFFERENCES || /^(_|default$)/.test(name)))
    const prototype = Object.getOwnPropertyNames(Object.getPrototypeOf(handle))
    expect(untested(Object.keys(nodeFs), METHODS)).toEqual([])
    expect(untested([...Object.keys(handle), ...prototype], HANDLE_METHODS)).toEqual([])
  })

  test.each(Object.entries(METHODS))('%s', async (_name, cases) => {
    for (const run of cases) await compare(run)
  })

  test.each(Object.entries(HANDLE_METHODS))('FileHandle.%s', async (_name, cases) => {
    for (const run of cases) {
      await compare(async (fs, at) => {
        const handle = await fs.open(`${at}/f`, 'r+')
        try {
          return await run(handle, fs, at)
        } finally {
          await handle.close()
        }
      })
    }
  })

  test('lchmod changes a file, and rejects a symbolic link', async () => {
    await prepare(volume as unknown as Fs, '/lchmod')
    await volume.lchmod('/lchmod/f', 0o600)
    await expect(volume.lchmod('/lchmod/l', 0o777)).rejects.toMatchObject({ errno: -95 })
    expect((await volume.stat('/lchmod/f')).mode).toBe(0o100600)
  })

  test("a recursive watch reports another client's changes, and ends with the unmount", async () => {
    const other = await connect({ server: cluster.host, port: cluster.port, volume: 'gv0' })
    await prepare(volume as unknown as Fs, '/tree')
    const watcher = other.watch('/tree', { recursive: true })
    await watcher.ready()
    const expectEvent = async (expected: string): Promise<void> => {
      for (let event = ''; event !== expected;) {
        const { value } = await within(expected, EVENT_MS_MAX, watcher.next())
        event = `${value?.eventType} ${value?.filename}`
      }
    }
    await volume.appendFile('/tree/d/g', 'more')
    await expectEvent('change d/g')
    await volume.mkdir('/tree/d/new')
    await expectEvent('rename d/new')
    await volume.rename('/tree/f', '/tree/d/new/f')
    await expectEvent('rename d/new/f')
    await volume.chmod('/tree/d/new/f', 0o600)
    await expectEvent('change d/new/f')
    await volume.rename('/tree/l', '/tree/d/g')
    await expectEvent('rename d/g')

    await other.unmount()
    expect(await watcher.next()).toEqual({ done: true, value: undefined })
  })
})
