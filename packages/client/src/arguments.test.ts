/** Argument forms, valid or not: the result, the error code and the file afterwards must be Node's. */

import { constants, createReadStream, createWriteStream } from 'node:fs'
import * as nodeFs from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { dirname } from 'node:path'
import { finished } from 'node:stream/promises'
import { offlineNetwork, ROOT_CTX, silentLog, systemClock, systemRandom } from '@ashlar/core'
import { removeScratchBricks, ScratchBrick } from '@ashlar/testkit'
import { afterAll, expect, it } from 'vitest'
import { Session, Volume } from './index.ts'

afterAll(removeScratchBricks)

/** Accepts any arguments: most forms here are type errors. */
type Loose<T> = { [K in keyof T]: (...args: unknown[]) => Promise<any> } // oxlint-disable-line typescript/no-explicit-any
type Fs = Loose<typeof nodeFs>
type Handle = Loose<nodeFs.FileHandle>
type Case = (on: { fs: Fs; f: string; h: Handle }) => unknown

const B = (size: number) => Buffer.alloc(size)
const ab = Buffer.from('ab')

/** Runs `call` beside `f` on the directory `d`, which has an entry, and the link `l` to it. */
async function onTree(fs: Fs, f: string, call: (at: string) => Promise<unknown>) {
  const at = dirname(f)
  await fs.mkdir(`${at}/d/kept`, { recursive: true })
  await fs.symlink('d', `${at}/l`)
  const code = await call(at).catch((error: NodeJS.ErrnoException) => error.code)
  return [code, (await fs.readdir(at)).toSorted(), await fs.readdir(`${at}/d`)]
}

/**
 * The public members of an object, inherited ones too, that Node's object has and `ours` lacks or
 * types otherwise.
 */
function missing(ours: object, nodes: object): string[] {
  const names = []
  for (let at = nodes; at !== Object.prototype; at = Object.getPrototypeOf(at))
    names.push(...Object.getOwnPropertyNames(at))
  const typeOf = (from: object, name: string) =>
    Object.prototype.toString.call(Reflect.get(from, name))
  return names.filter(name => !name.startsWith('_') && typeOf(ours, name) !== typeOf(nodes, name))
}

/** Returns the result of a read into the caller's buffer, and then that buffer. */
async function readInto(size: number, read: (buffer: Buffer) => Promise<unknown>) {
  const buffer = Buffer.alloc(size, '-')
  return [await read(buffer), String(buffer)]
}

const aborted = { signal: AbortSignal.abort() }
const firstEntry = async (fs: Fs, path: string) =>
  (await fs.readdir(path, { withFileTypes: true }))[0]

const CASES: Case[] = [
  async ({ fs, f }) => missing(await fs.stat(f), await nodeFs.stat('/')),
  async ({ h }) =>
    missing(await h.stat({ bigint: true }), await nodeFs.stat('/', { bigint: true })),
  async ({ fs, f }) => missing(await fs.statfs(f), await nodeFs.statfs('/')),
  async ({ fs, f }) =>
    missing(await fs.statfs(f, { bigint: true }), await nodeFs.statfs('/', { bigint: true })),
  async ({ fs, f }) =>
    missing(await firstEntry(fs, dirname(f)), await firstEntry(nodeFs as unknown as Fs, '/')),
  ({ h }) =>
    h
      .utimes(1.5, 2.25)
      .then(() => h.stat())
      .then(s => `${s.atimeInstant} ${s.mtimeInstant}`),
  ({ fs, f }) => fs.stat(`${f}2`, { throwIfNoEntry: false }),
  ({ fs, f }) => fs.stat(`${f}/below`, { throwIfNoEntry: false }),
  ({ fs, f }) => fs.stat(`${f}2`, { bigint: true }),
  ({ fs, f }) => fs.lstat(`${f}2`, { throwIfNoEntry: false }),
  ({ fs, f }) => fs.stat(f, aborted),
  ({ fs, f }) => fs.lstat(f, aborted),
  ({ h }) => h.stat(aborted),
  ({ fs, f }) => fs.stat(f, { signal: 1 }),
  ({ fs, f }) => fs.stat(f, null),
  ({ fs, f }) => {
    const controller = new AbortController()
    const running = fs.stat(f, { signal: controller.signal })
    controller.abort()
    return running
  },
  ({ fs, f }) => readInto(12, buffer => fs.readFile(f, { buffer })),
  ({ fs, f }) => readInto(10, buffer => fs.readFile(f, { buffer, encoding: 'hex' })),
  ({ fs, f }) => readInto(9, buffer => fs.readFile(f, { buffer })),
  ({ fs, f }) =>
    readInto(12, buffer => fs.readFile(f, { buffer: (n: number) => buffer.subarray(12 - n) })),
  ({ fs, f }) => fs.readFile(f, { buffer: new Uint16Array(6) }),
  ({ fs, f }) => fs.readFile(f, { buffer: 'x', flag: 'w' }),
  ({ fs, f }) => fs.readFile(f, { buffer: () => 1 }),
  ({ h }) => h.read(B(4)).then(() => readInto(10, buffer => h.readFile({ buffer }))),
  ({ h }) => h.truncate().then(() => h.readFile({ buffer: B(0) })),
  ({ fs, f }) => onTree(fs, f, at => fs.rmdir(`${at}/d`, { recursive: true })),
  ({ fs, f }) => onTree(fs, f, at => fs.rmdir(`${at}/d/kept`, { recursive: false })),
  ({ fs, f }) => onTree(fs, f, at => fs.rmdir(`${at}/d/kept`, { maxRetries: -1 })),
  ({ fs, f }) => onTree(fs, f, at => fs.rm(`${at}/d/.`, { recursive: true })),
  ({ fs, f }) => onTree(fs, f, at => fs.rm(`${at}/l/`, { recursive: true })),
  ({ fs, f }) => onTree(fs, f, at => fs.rm(`${at}/l/.`, { recursive: true })),
  ({ fs, f }) => onTree(fs, f, at => fs.rmdir(`${at}/d/kept/.`)),
  ({ fs, f }) => onTree(fs, f, at => fs.rmdir(`${at}/d/kept/..`)),
  ({ fs, f }) => onTree(fs, f, at => fs.unlink(`${at}/l/`)),
  ({ fs, f }) => onTree(fs, f, at => fs.rename(`${at}/l/`, `${at}/z`)),
  ({ fs, f }) => onTree(fs, f, at => fs.rename(`${at}/d/.`, `${at}/z`)),
  ({ fs, f }) => fs.unlink(`${f}/.`),
  ({ fs, f }) => fs.writeFile(`${f}/`, 'x'),
  ({ fs, f }) => fs.writeFile(`${f}2/`, 'x'),
  ({ fs, f }) => fs.writeFile(`${f}/below/`, 'x'),
  ({ fs, f }) => fs.writeFile(f, { [Symbol.iterator]: 1 }),
  ({ fs, f }) => fs.writeFile(f, { [Symbol.asyncIterator]: null }),
  async ({ fs, f }) =>
    (await fs.open(f, 0o10_000_000 | constants.O_WRONLY | constants.O_TRUNC)).close(),
  ({ h }) => Promise.all([h.writeFile(['a', 'b', 'c']), h.close()]),
  ({ h }) => Promise.all([h.readFile('utf8'), h.close()]),
  ({ h }) => h.read(B(4), { position: 5 }),
  ({ h }) => h.read(B(4), { offset: 1, length: 2, position: null }),
  ({ h }) => h.read({ buffer: B(4), position: -1 }),
  ({ h }) => h.read(B(4), 0, 4, -1),
  ({ h }) => h.read(B(4), 0, -1),
  ({ h }) => h.read(B(4), 0, 5),
  ({ h }) => h.read(B(4), null, null, 2),
  ({ h }) => h.read(B(4), '1'),
  ({ h }) => h.read(B(4), 1.5),
  ({ h }) => h.read(B(4), 5, 0),
  ({ h }) => h.read(B(0), 0, 1),
  ({ h }) => h.read(null),
  ({ h }) => h.read('x'),
  ({ h }) => h.read({ buffer: 'x' }),
  ({ h }) => h.read(new Uint16Array(2), 1),
  ({ h }) => h.readv([B(2), B(20), B(2)], 1),
  ({ h }) => h.readv([B(2)], -1),
  ({ h }) => h.readv(['x']),
  ({ h }) => h.write(ab, { position: 5 }),
  ({ h }) => h.write(ab, { offset: 1, position: 3 }),
  ({ h }) => h.write(ab, { length: 3 }),
  ({ h }) => h.write(ab, 0, 2, -1),
  ({ h }) => h.write(ab, 0, 2, 1.5),
  ({ h }) => h.write(ab, 0, 2, '3'),
  ({ h }) => h.write(ab, '1'),
  ({ h }) => h.write(ab, 3),
  ({ h }) => h.write(B(0), 3),
  ({ h }) => h.write('ab', 2, 'nonsense'),
  ({ h }) => h.write('6162', 2, 'hex'),
  ({ h }) => h.write('abc', 2, 'hex'),
  ({ h }) => h.write('ab', { position: 3 }),
  ({ h }) => h.write(5),
  ({ h }) => h.write(null),
  ({ h }) => h.writev([ab, ab], -1),
  ({ h }) => h.writev(['a']),
  ({ h }) => h.writev([]),
  ({ h }) => h.truncate(null),
  ({ h }) => h.truncate(-1),
  ({ h }) => h.truncate(1.5),
  ({ h }) => h.truncate('1'),
  ({ h }) => h.chmod('640'),
  ({ h }) => h.chmod(-1),
  ({ h }) => h.chmod(null),
  ({ h }) => h.chmod('8'),
  ({ h }) => h.chown(-2, 0),
  ({ h }) => h.chown(-1, 2 ** 32 - 1),
  ({ h }) => h.chown('0', 0),
  ({ h }) => h.utimes(NaN, 1),
  ({ h }) => h.utimes(null, 1),
  ({ h }) => h.utimes('x', 1),
  ({ h }) => h.writeFile('x', 'nonsense'),
  ({ h }) => h.appendFile('x', { flush: true }),
  ({ h }) => h.readFile('hex'),
  ({ h }) => h.readFile('nonsense'),
  ({ h }) => h.stat({ bigint: true }).then(s => [s.size, typeof s.mtimeNs, s.isFile()]),
  ({ h }) => Promise.all([h.write('ab'), h.close()]),
  ({ h }) => Promise.all([h.write('a'), h.write('a'), h.write('a')]),
  ({ fs, h }) => fs.writeFile(h, 'ab'),
  ({ fs, h }) => fs.appendFile(h, 'ab'),
  ({ fs, h }) => fs.readFile(h, 'utf8'),
  ({ fs, f }) => fs.writeFile(f, 'x', 'nonsense'),
  ({ fs, f }) => fs.writeFile(f, 'x', 'buffer'),
  ({ fs, f }) => fs.writeFile(f, 'x', ''),
  ({ fs, f }) => fs.writeFile(f, 'x', 5),
  ({ fs, f }) => fs.writeFile(f, 'x', { flag: undefined }),
  ({ fs, f }) => fs.writeFile(f, 'x', { flag: null, mode: null }),
  ({ fs, f }) => fs.writeFile(f, 'x', { flag: 'constructor' }),
  ({ fs, f }) => fs.writeFile(f, 'x', { mode: 'rw' }),
  ({ fs, f }) => fs.writeFile(f, 'x', { flush: 1 }),
  ({ fs, f }) => fs.writeFile(f, 'x', { signal: 1 }),
  ({ fs, f }) => fs.writeFile(f, 5),
  ({ fs, f }) => fs.writeFile(f, [[65], 'b']),
  ({ fs, f }) => fs.appendFile(f, 'x', { flag: undefined }),
  ({ fs, f }) => fs.appendFile(f, 'x', Object.create({ encoding: 'utf16le' })),
  ({ fs, f }) => fs.readFile(f, { flag: null }),
  ({ fs, f }) => fs.readFile(f, { flag: 'w', encoding: 'nonsense' }),
  ({ fs, f }) => fs.readFile(new TextEncoder().encode(f)),
  ({ fs, f }) => fs.open(f, 1.5),
  ({ fs, f }) => fs.open(f, ''),
  ({ fs, f }) => fs.open(f, 'w', 'u+x'),
  ({ fs, f }) => fs.open(f, constants.O_DIRECTORY),
  ({ fs, f }) =>
    fs
      .open(`${f}2`, 'w', null)
      .then(n => n.stat().finally(() => n.close()))
      .then(s => s.mode),
  ({ fs, f }) =>
    fs.open(f, 'a+').then(n =>
      n
        .write('x')
        .then(() => n.read(B(4)))
        .finally(() => n.close()),
    ),
  ({ fs, f }) => fs.open(f).then(n => n.truncate().finally(() => n.close())),
  ({ fs, f }) => fs.truncate(f, NaN),
  ({ fs, f }) => fs.truncate(f, '3'),
  ({ fs, f }) => fs.truncate(f, null),
  ({ fs, f }) => fs.chmod(f, 'u+x'),
  ({ fs, f }) => fs.chmod(f, undefined),
  ({ fs, f }) => fs.chown(f, undefined, undefined),
  ({ fs, f }) =>
    fs
      .utimes(f, -5, -5)
      .then(() => fs.stat(f))
      .then(s => s.mtimeMs > 0),
  ({ fs, f }) => fs.access(f, 8),
  ({ fs, f }) => fs.access(f, '1'),
  ({ fs, f }) => fs.access(f, null),
  ({ fs, f }) => fs.copyFile(f, `${f}2`, 8),
  ({ fs, f }) => fs.rm(f, { force: 1 }),
  ({ fs, f }) => fs.rm(f, null),
  ({ fs, f }) => fs.rm(f, { maxRetries: -1 }),
  ({ fs, f }) => fs.rmdir(f, null),
  ({ fs, f }) => fs.mkdir(`${f}2`, { recursive: 1 }),
  ({ fs, f }) => fs.mkdir(`${f}2`, 'u+x'),
  ({ fs, f }) =>
    fs
      .mkdir(`${f}2`, { mode: null })
      .then(() => fs.stat(`${f}2`))
      .then(s => s.mode),
  ({ fs, f }) => fs.symlink('ab', `${f}2`).then(() => fs.readlink(`${f}2`, 'hex')),
  ({ fs, f }) => fs.unlink(new URL(`http://host${f}`)),
  ({ fs }) => fs.unlink(5),
  ({ fs, f }) => fs.readdir(dirname(f), 'hex'),
  ({ fs, f }) => fs.readdir(f, 'nonsense'),
  ({ fs, f }) => fs.realpath(f, 'buffer').then(name => Buffer.isBuffer(name)),
  ({ fs, f }) => fs.mkdtemp(Buffer.from(f), 'buffer').then(name => Buffer.isBuffer(name)),
]

const env = { clock: systemClock, random: systemRandom(), log: silentLog, network: offlineNetwork }
const graph = new ScratchBrick(env).graph()
await graph.start()
const session = new Session({ graph, env, ctx: ROOT_CTX, umask: process.umask() })
const volume = new Volume({ session, disconnect: () => graph.stop() })
const local = await nodeFs.mkdtemp(`${tmpdir()}/ashlar-arguments-`)
afterAll(async () => {
  await volume.unmount()
  await nodeFs.rm(local, { recursive: true })
})

async function outcome(fs: Fs, prefix: string, run: Case) {
  const f = `${await fs.mkdtemp(prefix)}/f`
  await fs.writeFile(f, '0123456789', { mode: 0o644 })
  const h: Handle = await fs.open(f, 'r+')
  let result: unknown
  try {
    result = await run({ fs, f, h })
  } catch (error) {
    result = (error as NodeJS.ErrnoException).code ?? String(error)
  }
  await h.close()
  return { result, content: await fs.readFile(f, 'latin1'), mode: (await fs.stat(f)).mode }
}

it.each(
  CASES.map(
    run =>
      [
        String(run)
          .replace(/\s+/g, ' ')
          .replace(/^.*?=> /, ''),
        run,
      ] as const,
  ),
)('%s', async (_, run) => {
  const expected = await outcome(nodeFs as unknown as Fs, `${local}/`, run)
  expect(await outcome(volume as unknown as Fs, '/', run)).toEqual(expected)
})

const FIRST_BYTES = { bytesRead: 4, buffer: Buffer.from('0123') }

// Node 24 has changed these results. Programs that were written against a release may rely on those of Node 20.
it.each<[string, Case, unknown]>([
  ['a fractional position', ({ h }) => h.read(B(4), 0, 4, 1.5), FIRST_BYTES],
  ['a position as text', ({ h }) => h.read(B(4), 0, 4, '3'), FIRST_BYTES],
  [
    'an unknown type of link',
    ({ fs, f }) => fs.symlink(f, `${f}2`, 'x'),
    'ERR_FS_INVALID_SYMLINK_TYPE',
  ],
])('%s has the result of Node 20', async (_, run, result) => {
  expect(await outcome(volume as unknown as Fs, '/', run)).toEqual({
    result,
    content: '0123456789',
    mode: 0o100_644,
  })
})

it.each([
  ['createReadStream', { start: 3, end: 1 }],
  ['createReadStream', { start: -1 }],
  ['createWriteStream', { start: '1' }],
  ['createWriteStream', { flush: 1 }],
  ['createWriteStream', { highWaterMark: -1 }],
  ['createWriteStream', 'nonsense'],
] as const)('%s rejects %j before it opens the file', async (method, options) => {
  const node = { ...nodeFs, createReadStream, createWriteStream } as unknown as Fs
  const run: Case = ({ fs, f }) => (fs as unknown as Loose<Volume>)[method](f, options)
  const expected = await outcome(node, `${local}/`, run)
  expect(expected.result).toMatch(/^ERR_/)
  expect(await outcome(volume as unknown as Fs, '/', run)).toEqual(expected)
})

it.each(['createReadStream', 'createWriteStream'] as const)(
  '%s reports a signal that is already aborted',
  async method => {
    await volume.writeFile('/aborted', 'x')
    const stream = volume[method]('/aborted', { signal: AbortSignal.abort() })
    await expect(finished(stream)).rejects.toMatchObject({ code: 'ABORT_ERR' })
  },
)

/** The names of the options that a call reads. */
async function optionsRead(call: (options: object) => Promise<unknown>): Promise<string[]> {
  const read = new Set<string>()
  const get = (_: object, name: string | symbol) => void read.add(String(name))
  await call(new Proxy({}, { get })).catch(() => undefined)
  return [...read]
}

// A later Node that adds an option to one of these fails here. The others copy their options first.
it.each(['stat', 'lstat', 'statfs', 'mkdir', 'rmdir'] as const)(
  "%s reads every option that Node's reads",
  async method => {
    const read = async (fs: Fs, prefix: string) => {
      const path = await fs.mkdtemp(prefix)
      const present = await optionsRead(options => fs[method](path, options))
      return [...present, ...(await optionsRead(options => fs[method](`${path}/new`, options)))]
    }
    const nodes = await read(nodeFs as unknown as Fs, `${local}/`)
    expect(await read(volume as unknown as Fs, '/')).toEqual(expect.arrayContaining(nodes))
    expect(nodes).not.toEqual([])
  },
)
