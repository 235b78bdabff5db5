import * as fs from 'node:fs'
import { tmpdir } from 'node:os'
import { Errno, type ExtentQuery, extentsIn, extentsOf, failure } from '@ashlar/core'
import * as sys from '@ashlar/sys'
import { afterAll, expect, test } from 'vitest'
import { seekIn } from './allocate.ts'

const K = 1024
const home = fs.mkdtempSync(`${tmpdir()}/ashlar-extents-`)
const fds: number[] = []
afterAll(() => {
  for (const fd of fds) fs.closeSync(fd)
  fs.rmSync(home, { recursive: true })
})

/** All numbers are KiB; ranges are offset and length. */
function file(size: number, data: number[][], reserved: number[][] = []) {
  const fd = fs.openSync(`${home}/${fds.length}`, 'w+')
  fds.push(fd)
  fs.ftruncateSync(fd, size * K)
  for (const [at, n] of data) fs.writeSync(fd, Buffer.alloc(n * K, 1), 0, n * K, at * K)
  fs.fsyncSync(fd)
  for (const [at, n] of reserved)
    expect(sys.fallocate(fd, sys.FALLOC_FL_KEEP_SIZE, at * K, n * K)).toBe(0)
  return { files: [args => seekIn(fd, args)], stat: fs.fstatSync(fd) }
}

async function list(query: Omit<ExtentQuery, 'maxBytes'>): Promise<string[]> {
  const found: string[] = []
  for await (const { kind, offset, length } of extentsOf({ maxBytes: 128 * K, ...query }))
    found.push(`${kind} ${offset / K}+${length / K}`)
  return found
}

test('data and holes come in order, and then preallocation, also beyond the size', async () => {
  const sparse = file(
    1024,
    [[64, 192]],
    [
      [512, 64],
      [2048, 1024],
    ],
  )
  expect(await list(sparse)).toEqual([
    'hole 0+64',
    'data 64+128',
    'data 192+64',
    'hole 256+768',
    'reserved 512+64',
    'reserved 2048+1024',
  ])
  expect(await list({ ...sparse, start: 200 * K, end: 520 * K })).toEqual([
    'data 200+56',
    'hole 256+264',
    'reserved 512+8',
  ])
})

test('a range is data if any file has data there, rounded outward', async () => {
  const [one, other] = [file(1000, [[64, 4]]), file(1000, [[996, 4]], [[256, 64]])]
  const files = [...one.files, ...other.files]
  expect(await list({ files, stat: one.stat, alignBytes: 128 * K })).toEqual([
    'data 0+128',
    'hole 128+768',
    'data 896+104',
  ])
})

test('preallocation is found behind more extents than one request lists', async () => {
  const data = Array.from({ length: 1100 }, (_, n) => [8 * n, 4])
  const found = await list(file(8800, data, [[9000, 64]]))
  expect(found.filter(line => line.startsWith('reserved'))).toEqual(['reserved 9000+64'])
})

test('a file that cannot seek is all data', async () => {
  const files = [() => failure(Errno.ENOSYS)] as const
  const stat = { size: 200 * K, blocks: 0 }
  expect(await list({ files, stat })).toEqual(['data 0+128', 'data 128+72'])
})

test('a small dense file takes no request', async () => {
  const files = [() => expect.unreachable()] as const
  expect(await list({ files, stat: { size: K, blocks: 8 } })).toEqual(['data 0+1'])
})

test('pages of zeros in a buffer are holes', () => {
  expect(extentsIn(Buffer.alloc(13_000).fill(1, 8191, 8193))).toEqual([
    { kind: 'hole', offset: 0, length: 4096 },
    { kind: 'data', offset: 4096, length: 8192 },
    { kind: 'hole', offset: 12_288, length: 712 },
  ])
})
