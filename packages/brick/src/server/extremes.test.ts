/**
 * A client that was admitted and then sends calls that are well-formed and make no sense: numbers at the
 * ends of their ranges, on files, directories and fds that there are. Every call is answered, and the
 * brick goes on serving others.
 */

import { mkdirSync, mkdtempSync, rmSync, truncateSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import {
  Dict,
  type Env,
  Errno,
  type Failure,
  inodeLoc,
  OpenFlag,
  ROOT_CTX,
  silentLog,
  systemClock,
  systemRandom,
} from '@ashlar/core'
import { SeededRandom, good, SocketBrick, until, within } from '@ashlar/testkit'
import { isFailure, RpcClient, tcpNetwork } from '@ashlar/transport'
import {
  type AnyProcedure,
  type Credential,
  type FopStatus,
  fopProgram,
  handshakeProgram,
  MANAGEMENT_CREDENTIAL,
  type Procedure,
} from '@ashlar/wire'
import { afterEach, beforeEach, describe, expect, test } from 'vitest'
import { index } from '../features/index/index.ts'
import { locks } from '../features/locks/index.ts'
import { posix } from '../storage/posix/index.ts'

const SEED = 20_261_129
const ROUNDS = 60
const WAIT_MS = 20_000
const P = fopProgram.procedures
const CALLER: Credential = { ...MANAGEMENT_CREDENTIAL, pid: 1, lkOwner: 'owner' }
const EXTREMES = [0, 1, 2, 7, 2 ** 31 - 1, 2 ** 31, 2 ** 32 - 1]
const LONG_EXTREMES = [...EXTREMES, 2 ** 53 - 1, 2 ** 53, 2 ** 62, 2 ** 63, 2 ** 64 - 2 ** 11]
/** Numbers of 64 bits, by the names that calls have for them. */
const LONG = new Set(['offset', 'size', 'length', 'start', 'len', 'sourceOffset', 'targetOffset'])

let home: string
let brick: SocketBrick
let rpc: RpcClient
let admitted: boolean

beforeEach(async () => {
  home = mkdtempSync(join(tmpdir(), 'ashlar-extremes-'))
  const root = join(home, 'brick')
  mkdirSync(root)
  brick = await SocketBrick.start({
    layers: [
      [posix, { directory: root }],
      locks,
      [index, { 'index-base': join(root, '.glusterfs/indices') }],
    ],
  })
  admitted = false
  const env: Env = {
    clock: systemClock,
    random: systemRandom(),
    log: silentLog,
    network: tcpNetwork(),
  }
  rpc = new RpcClient({
    env,
    name: 'extremes',
    address: () => brick.address,
    connected: () => void admit(),
    retryMaxMs: 60_000,
  })
  rpc.start()
  await until('admission', WAIT_MS, () => admitted)
})

afterEach(async () => {
  rpc.stop()
  await brick.stop()
  rmSync(home, { recursive: true, force: true })
})

async function admit(): Promise<void> {
  const dict = new Dict()
    .setString('remote-subvolume', '/b')
    .setString('process-uuid', 'extremes')
    .setInt('fops-version', fopProgram.number)
  const reply = await rpc.call(handshakeProgram, handshakeProgram.procedures.SETVOLUME, { dict })
  admitted = !isFailure(reply) && reply.ret === 0
}

function call<Q, R extends object>(row: Procedure<Q, R>, args: Q): Promise<R | Failure> {
  return within(`an answer to ${row.name}`, WAIT_MS, rpc.call(fopProgram, row, args, CALLER))
}

/** A call that is answered, whatever the answer. */
async function answered<Q, R extends object>(row: Procedure<Q, R>, args: Q): Promise<R> {
  const reply = await call(row, args)
  if (isFailure(reply)) throw new Error(`${row.name} was not answered`)
  return reply
}

/** A file of 100 bytes, a directory and the root, by gfid; and fds of the file and the directory. */
async function objects() {
  const volume = await brick.mount()
  await volume.write('/file', 'x'.repeat(100))
  good(await volume.mkdir('/directory'))
  const file = (await volume.stat('/file')).gfid
  const directory = (await volume.stat('/directory')).gfid
  const xdata = undefined
  const opened = await answered(P.OPEN, { gfid: file, flags: 2, xdata })
  const listed = await answered(P.OPENDIR, { gfid: directory, xdata })
  return { volume, file, directory, fd: opened.fd, directoryFd: listed.fd }
}

// Clients of GlusterFS do so on a brick that was away, until they have opened the file there.
test('an append through an anonymous fd writes at the end of the file', async () => {
  const { volume, file } = await objects()
  const [data, flags] = [Buffer.from('end'), OpenFlag.WRONLY | OpenFlag.APPEND]
  const args = { gfid: file, fd: -2, offset: 50, size: 3, flags, xdata: undefined, data }
  expect((await answered(P.WRITE, args)).ret).toBe(3)
  expect(await volume.read('/file')).toBe(`${'x'.repeat(100)}end`)
})

describe('offsets beyond what files can have', () => {
  const FAR = 2 ** 53

  test.each([
    ['data', 0],
    ['hole', 1],
  ])('a seek for %s in a directory gets a reply', async (_, what) => {
    const { volume, directory, directoryFd } = await objects()
    const args = { gfid: directory, fd: directoryFd, offset: 0, what, xdata: undefined }
    // ext4 says 2^63 − 1 of its end.
    await answered(P.SEEK, args)
    expect((await volume.stat('/directory')).isDirectory).toBe(true)
  })

  test('no file grows that far, and nothing is there to be read', async () => {
    const { volume, file, fd } = await objects()
    const on = { gfid: file, fd, xdata: undefined }
    const error = async <Q, R extends FopStatus>(
      row: Procedure<Q, R>,
      args: Q,
    ): Promise<number> => {
      const { ret, errno } = await answered(row, args)
      return ret < 0 ? errno : 0
    }
    const data = Buffer.from('data')
    expect(await error(P.WRITE, { ...on, offset: FAR, size: 4, flags: 0, data })).toBe(Errno.EFBIG)
    expect(await error(P.WRITE, { ...on, offset: FAR - 2, size: 4, flags: 0, data })).toBe(
      Errno.EFBIG,
    )
    expect(await error(P.TRUNCATE, { ...on, offset: FAR })).toBe(Errno.EFBIG)
    expect(await error(P.FTRUNCATE, { ...on, offset: FAR })).toBe(Errno.EFBIG)
    expect(await error(P.FALLOCATE, { ...on, flags: 0, offset: 1, size: FAR })).toBe(Errno.EFBIG)
    expect(await error(P.ZEROFILL, { ...on, offset: 1, size: FAR })).toBe(Errno.EFBIG)
    expect(await error(P.DISCARD, { ...on, offset: 1, size: FAR })).toBe(Errno.EFBIG)
    expect(await error(P.SEEK, { ...on, offset: FAR, what: 0 })).toBe(Errno.ENXIO)
    for (const offset of [FAR - 2, FAR, 2 ** 63, 2 ** 64 - 2 ** 11]) {
      const read = await answered(P.READ, { ...on, offset, size: 10, flags: 0 })
      expect([read.ret, read.data.length], `at ${offset}`).toEqual([0, 0])
    }
    expect(await volume.read('/file')).toBe('x'.repeat(100))
  })
})

test('requests that wait for a lock are kept up to a limit', async () => {
  const { file } = await objects()
  const flock = { type: 1, whence: 0, start: 0n, len: 0n, pid: 1, lkOwner: '' }
  const ask = (lkOwner: string, xdata: Dict | undefined) => {
    const args = { gfid: file, command: 2, type: 1, flock, domain: 'd', xdata }
    return rpc.call(fopProgram, P.INODELK, args, { ...CALLER, lkOwner })
  }
  expect(await ask('holder', undefined)).toMatchObject({ ret: 0 })
  let refused = 0
  const xdata = new Dict().setBytes('ballast', Buffer.alloc(1024 * 1024))
  for (let i = 0; i < 100; i++) {
    void ask('other', xdata).then(reply => {
      if (!isFailure(reply) && reply.errno === Errno.ENOLCK) refused += 1
    })
  }
  await until('those beyond 64 MiB are refused', WAIT_MS, () => refused === 37)
  await answered(P.STAT, { gfid: file, xdata: undefined })
  expect(refused).toBe(37)
})

test('calls of every kind with extreme numbers get replies', {
  timeout: 120_000,
}, async () => {
  const { volume, file, directory, fd, directoryFd } = await objects()
  await volume.write('/witness', 'untouched')
  // Sparse, so that there is data far out.
  truncateSync(join(home, 'brick/file'), 2 ** 40)
  const rng = new SeededRandom(SEED, 'extremes')
  const root = volume.graph.inodes.root.gfid
  const distort = (name: string, value: unknown): unknown => {
    if (name === 'xdata') return undefined
    if (name === 'fd' || name.endsWith('Fd'))
      return rng.pick([fd, directoryFd, fd, 77, 2 ** 53 - 1])
    if (/gfid$/i.test(name)) return rng.pick([file, directory, root])
    // A lock that waits is answered when somebody unlocks.
    if (name === 'command') return 6
    if (typeof value === 'number') return rng.pick(LONG.has(name) ? LONG_EXTREMES : EXTREMES)
    if (typeof value === 'bigint')
      return rng.pick([0n, 1n, 2n ** 31n, 2n ** 63n - 1n, 2n ** 64n - 1n])
    if (typeof value === 'string') return rng.pick(['', 'x', 'name', '..', 'x'.repeat(300)])
    if (Buffer.isBuffer(value) || value instanceof Dict || value === null) return value
    if (Array.isArray(value) || typeof value !== 'object') return value
    return Object.assign(Object.create(Object.getPrototypeOf(value) as object) as object, value, {
      ...Object.fromEntries(Object.entries(value).map(([key, each]) => [key, distort(key, each)])),
    })
  }
  const rows: readonly AnyProcedure[] = Object.values(P)
  // Zeros would be written until the disk is full, where it cannot do that by itself.
  const asked = rows.filter(row => row.fop !== undefined && row !== P.ZEROFILL)
  expect(asked.length).toBeGreaterThan(40)
  for (let round = 0; round < ROUNDS; round++) {
    await Promise.all(
      asked.map(row => {
        const { request } = row as unknown as Procedure<Record<string, unknown>, object>
        const args = distort('', request.zero) as Record<string, unknown>
        return answered(row as unknown as Procedure<Record<string, unknown>, object>, args)
      }),
    )
    const stat = await volume.top.stat(ROOT_CTX, { loc: inodeLoc(volume.graph.inodes.root) })
    expect(stat.ok, `round ${round} of seed ${SEED}`).toBe(true)
  }
  expect(await volume.read('/witness')).toBe('untouched')
})
