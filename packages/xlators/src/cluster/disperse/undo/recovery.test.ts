// Real bricks. A write is torn by failing it on some connections, after which its client is cut off.
import { readFileSync, rmSync, statSync, writeFileSync } from 'node:fs'
import { Dict, Errno, failure, type Fd, ROOT_CTX, Xattrop } from '@ashlar/core'
import {
  actionOf,
  decodeState,
  EC_VERSION_KEY,
  encodeDelta,
  SessionAction,
  UNDO_KEY,
} from '@ashlar/formats'
import { BrickSet, errnoOf, good, SeededRandom, type SetGraph, until } from '@ashlar/testkit'
import { afterEach, describe, expect, test } from 'vitest'
import { healerOf } from '../../shared/heal/healer.ts'
import { disperse } from '../index.ts'

const MiB = 1024 * 1024
const rng = new SeededRandom(1, 'content')
let bricks: BrickSet
let options: Record<string, string>
let client: SetGraph
let fd: Fd
let content: Buffer

const all = () => [...bricks.roots.keys()]
const logPath = (index: number) => `${bricks.roots[index]}/.glusterfs/unlink/undo-log`
const usage = (index: number) => bricks.brick(index).graph.xlator('posix')!.dump!()

async function join(...down: number[]): Promise<void> {
  await bricks.leave()
  client = await bricks.join(disperse, options)
  await client.volume.inode('/f')
  for (const index of down) await client.cut(index)
  fd = await client.volume.open('/f')
}

/** A flushed file, and a client that has it open. */
async function start(k: number, m: number, mode: (index: number) => string = () => 'on') {
  const posixOptions = (index: number) => ({ 'undo-log': mode(index) })
  bricks = await BrickSet.start({ count: k + m, posixOptions })
  options = { redundancy: String(m), 'eager-lock-timeout': '60' }
  client = await bricks.join(disperse, options)
  content = rng.bytes(20_300)
  ;({ fd } = await client.volume.create('/f'))
  good(await write(content, 0))
  await join()
}

afterEach(() => bricks.stop())

const write = (data: Buffer, offset: number) =>
  client.volume.top.writev(client.volume.ctx, { fd, data, offset, flags: 0 })

async function overwrite(length: number, offset: number): Promise<void> {
  const data = rng.bytes(length)
  good(await write(data, offset))
  data.copy(content, offset)
}

async function read(): Promise<Buffer | number> {
  const { top, ctx } = client.volume
  const reply = await top.readv(ctx, { fd, size: MiB, offset: 0, flags: 0 })
  return reply.ok ? reply.data : reply.errno
}

async function expectContent(): Promise<void> {
  const found = await read()
  expect(typeof found === 'number' ? found : found.equals(content)).toBe(true)
}

/** The client dies when its next `fop` has reached the bricks `reached`. */
async function crash(reached: number[], change: () => Promise<unknown>, fop = 'writev') {
  let dead = false
  for (const index of all())
    client.faultInjector(index).interfere(each => {
      dead ||= each === fop
      const lost = each === fop ? !reached.includes(index) : dead
      return lost ? failure(Errno.ENOTCONN) : undefined
    })
  await change()
  await bricks.leave()
}

const tear = (reached: number[], offset = 2100) =>
  crash(reached, () => write(rng.bytes(100), offset))

/** Like a GlusterFS client or an earlier release. */
function sendNoTags(): void {
  for (const index of all())
    client.faultInjector(index).interfere((_, { xdata }) => void xdata?.delete(UNDO_KEY))
}

/** The next read of a fragment on this brick fails, or of its log. */
function failOneRead(graph: SetGraph, index: number, of = 'fragment'): void {
  let isDue = true
  graph.faultInjector(index).interfere((fop, { xdata }) => {
    if (!isDue || fop !== 'readv' || (xdata?.has(UNDO_KEY) === true) !== (of === 'log'))
      return undefined
    isDue = false
    return failure(Errno.EIO)
  })
}

async function heal(prepare = (_daemon: SetGraph) => {}): Promise<void> {
  await bricks.leave()
  const daemon = await bricks.join(disperse, { ...options, 'iam-self-heal-daemon': 'yes' })
  prepare(daemon)
  await until('all is healed', 15_000, () => {
    healerOf(daemon.top)!.healIndex()
    return all().every(index => bricks.indices(index).xattrop.length === 0)
  })
}

/** Restarts the bricks as after a power failure, which has left `fragments` on their disks. */
async function losePower(fragments: ReadonlyMap<number, Buffer>): Promise<void> {
  for (const [index, fragment] of fragments)
    await bricks.restart(index, () => {
      const log = readFileSync(logPath(index))
      log.write('an earlier boot', 16)
      writeFileSync(logPath(index), log)
      writeFileSync(`${bricks.roots[index]}/f`, fragment)
    })
}
const fragment = (index: number) => readFileSync(`${bricks.roots[index]}/f`)

describe('a torn write', () => {
  test.each([
    [2, 1, [0], 2100],
    [2, 1, [1, 2], 20_300],
    [4, 2, [0, 2, 4], 2000],
    [4, 2, [0, 1, 2, 3], 20_250],
  ])('on %i+%i, which has reached %j at offset %i, is undone', async (k, m, reached, offset) => {
    await start(k, m)
    await overwrite(300, offset - 400)
    await tear(reached, offset)
    await join()
    await expectContent()
    await heal()
    expect(all().map(index => usage(index).undoLogBytes)).toEqual(all().map(() => 0))
    await join(0)
    await expectContent()
  })

  test('is undone by self-heal after the bricks have restarted', async () => {
    await start(2, 1)
    await tear([1])
    for (const index of all()) await bricks.restart(index)
    await heal()
    await join(2)
    await expectContent()
  })

  test.each([[[0]], [[2]]])('that has reached %j is undone with only k bricks', async reached => {
    await start(2, 1)
    await overwrite(100, 2100)
    await tear(reached)
    await join(2)
    await expectContent()
    await join()
    await expectContent()
  })

  test('is kept if all k bricks have it, and the absent brick is outdated', async () => {
    await start(2, 1)
    const data = rng.bytes(100)
    await crash([0, 1], () => write(data, 2100))
    data.copy(content, 2100)
    await join(2)
    await expectContent()
    await heal()
    await join(0)
    await expectContent()
  })

  test('is decodable from any k bricks after an interrupted recovery', async () => {
    await start(3, 2)
    const data = rng.bytes(100)
    await crash([0, 1, 2], () => write(data, 2100))
    data.copy(content, 2100)
    await join()
    await crash([0], read)
    await join(3, 4)
    await expectContent()
  })

  test('that extends the file does not damage the gap before an acknowledged one', async () => {
    await start(2, 1)
    const last = rng.bytes(1024)
    good(await write(last, 40_960))
    await crash([0], () => write(rng.bytes(2048), 30_720))
    content = Buffer.concat([Buffer.concat([content], 40_960), last])
    await join()
    await expectContent()
  })

  test('is undone for its own client, if only some bricks have failed it', async () => {
    await start(4, 2)
    let failing = true
    for (const index of [0, 1, 2])
      client
        .faultInjector(index)
        .interfere(fop => (failing && fop === 'writev' ? failure(Errno.EIO) : undefined))
    const torn = write(rng.bytes(100), 2100).finally(() => (failing = false))
    await expectContent()
    expect(errnoOf(await torn)).toBe(Errno.EIO)
  })

  test('fails with EIO on k bricks while the volume rejects the repair', async () => {
    await start(2, 1)
    await tear([0])
    options['quorum-count'] = '3'
    await join(2)
    expect(await read()).toBe(Errno.EIO)
    await join()
    await expectContent()
  })

  // Found by simulation (seed 4492103).
  test.each(['fragment', 'log'])(
    'fails with EIO on k bricks if its recovery could not read a %s',
    async of => {
      await start(2, 1)
      await tear([0])
      await join(2)
      failOneRead(client, 0, of)
      expect(await read()).toBe(Errno.EIO)
      await join(2)
      await expectContent()
    },
  )

  test('is undone by a heal whose first recovery could not read a fragment', async () => {
    await start(2, 1)
    await join(2)
    await overwrite(100, 0)
    await join(2)
    await crash([1], () => write(rng.bytes(6000), 17_000))
    await heal(daemon => failOneRead(daemon, 0))
    await join()
    await expectContent()
  })

  test('that k bricks cannot decide fails with EIO until the absent brick returns', async () => {
    await start(2, 1, index => (index === 1 ? 'off' : 'on'))
    await tear([0])
    await join(2)
    expect(await read()).toBe(Errno.EIO)
    await join()
    await expectContent()
  })

  test.each(['writev', 'fsetxattr', 'fsync'])(
    'that only an absent brick can decide survives a later %s',
    async fop => {
      await start(2, 1, index => (index === 1 ? 'off' : 'on'))
      await tear([0])
      await join(2)
      const { top, ctx } = client.volume
      const dict = new Dict().setString('user.a', 'b')
      const args = { fd, data: content.subarray(0, 1024), offset: 0, flags: 0, dict }
      expect(errnoOf(await top[fop](ctx, args))).toBe(fop === 'fsync' ? 0 : Errno.EIO)
      await join()
      await expectContent()
    },
  )

  test('that awaits an absent brick lets its file be renamed and deleted', async () => {
    await start(2, 1, index => (index === 1 ? 'off' : 'on'))
    await tear([0])
    await join(2)
    good(await client.volume.rename('/f', '/g'))
    good(await client.volume.unlink('/g'))
  })

  test('is undone although one brick has no log', async () => {
    await start(2, 1, index => (index === 2 ? 'off' : 'on'))
    await tear([0, 2])
    await join()
    await expectContent()
  })

  test('stays unreadable if the logs are gone', async () => {
    await start(2, 1)
    await tear([0])
    for (const index of all()) await bricks.restart(index, () => rmSync(logPath(index)))
    await join()
    expect(await read()).toBe(Errno.EIO)
  })
})

test.each(['discard', 'zerofill'] as const)('an interrupted %s is repeated', async fop => {
  await start(2, 1)
  await overwrite(100, 2100)
  const { top, ctx } = client.volume
  await crash([1], () => top[fop](ctx, { fd, offset: 2048, length: 8192, flags: 0 }), fop)
  content.fill(0, 2048, 10_240)
  await join()
  await expectContent()
})

test('a file with k fragments survives a crash while its version is being raised', async () => {
  await start(2, 1)
  await join(2)
  good(await bricks.brick(2).unlink('/f'))
  await expectContent()
  let updates = 0
  client.faultInjector(1).interfere((fop, args) => {
    const version = fop === 'fxattrop' ? decodeState(args.dict).version[0] : 0
    updates += Number(version > 0)
    return updates > 0 ? failure(Errno.ENOTCONN) : undefined
  })
  expect(errnoOf(await write(rng.bytes(100), 2100))).not.toBe(0)
  expect(bricks.xattr(0, '/f', EC_VERSION_KEY)).not.toEqual(bricks.xattr(1, '/f', EC_VERSION_KEY))
  await heal()
  await join(0)
  await expectContent()
})

test('an acknowledged write is not undone because a fragment is damaged', async () => {
  await start(2, 1)
  const old = fragment(0)
  await overwrite(100, 2100)
  await crash([], () => write(Buffer.alloc(1), 9000))
  writeFileSync(`${bricks.roots[0]}/f`, old)
  await join()
  expect(await read()).toBe(Errno.EIO)
})

describe('a client that sends no numbers', () => {
  test.each([
    [2, 1, [1]],
    [4, 2, [0, 3, 4]],
  ])('has its torn write on %i+%i undone', async (k, m, reached) => {
    await start(k, m)
    sendNoTags()
    await overwrite(100, 2100)
    for (const index of all())
      client.faultInjector(index).interfere((fop, { xdata }) => {
        xdata?.delete(UNDO_KEY)
        const lost = fop === 'writev' ? !reached.includes(index) : fop !== 'readv'
        return lost ? failure(Errno.ENOTCONN) : undefined
      })
    expect(errnoOf(await write(rng.bytes(100), 2100))).not.toBe(0)
    // With k bricks nothing can be verified, and the absent ones must not be outdated.
    await join(...all().slice(k))
    await read()
    await join()
    await expectContent()
  })

  test('does not keep self-heal from rebuilding a fragment of the file that it writes', async () => {
    await start(3, 2)
    await client.cut(0)
    await overwrite(100, 0)
    const operand = encodeDelta({ version: [0, 0], healing: 1 })
    const loc = await bricks.brick(0).loc('/f')
    await bricks.leave()
    good(
      await bricks.brick(0).top.xattrop(ROOT_CTX, { loc, op: Xattrop.ADD_ARRAY64, dict: operand }),
    )
    await join()
    sendNoTags()
    await overwrite(100, 2100)
    await join()
    const version = bricks.xattr(1, '/f', EC_VERSION_KEY)
    await expectContent()
    await bricks.leave()
    expect(bricks.xattr(1, '/f', EC_VERSION_KEY)).toEqual(version)
    expect(usage(1).undoLogBytes).toBe(0)
  })
})

describe('a power failure', () => {
  test.each([[[]], [[1]]])(
    'falls back to the newest state in the logs, with %j down',
    async down => {
      await start(2, 1, () => 'sync')
      await overwrite(3000, 1000)
      good(await client.volume.top.fsync(client.volume.ctx, { fd, datasync: false }))
      const flushed = all().map(fragment)
      await overwrite(100, 2100)
      const between = fragment(1)
      good(await write(rng.bytes(100), 2200))
      await tear([])
      const tornSector = Buffer.concat([fragment(2).subarray(0, 1200), flushed[2]!.subarray(1200)])
      await losePower(new Map([flushed[0]!, between, tornSector].entries()))
      await join(...down)
      await expectContent()
    },
  )

  test('makes a brick discard an unsynced log', async () => {
    await start(2, 1)
    await tear([0])
    expect(usage(0).undoLogFiles).toBe(1)
    await losePower(new Map([[0, fragment(0)]]))
    expect(usage(0).undoLogFiles).toBe(0)
    await bricks.restart(0)
    expect(usage(0).undoLogFiles).toBe(0)
  })
})

test.each([
  ['on', true, 2],
  ['sync', true, 19],
  ['on', false, 19],
])('the log is bounded (%s, numbered: %s)', async (mode, numbered, mebibytes) => {
  await start(2, 1, () => mode)
  if (!numbered) sendNoTags()
  const data = rng.bytes(MiB)
  for (let i = 0; i < (mebibytes > 2 ? 42 : 8); i++) good(await write(data, 0))
  expect(statSync(logPath(0)).size).toBeLessThan(mebibytes * MiB)
})

// Found by the torture test (seed 104).
test('a synced file whose log has ended on one brick is read while the third brick lacks it', async () => {
  await start(2, 1)
  options['eager-lock-timeout'] = '1'
  await join(2)
  client
    .faultInjector(1)
    .interfere((fop, { xdata }) =>
      fop === 'fxattrop' && actionOf(xdata)?.action === SessionAction.END
        ? failure(Errno.ENOTCONN)
        : undefined,
    )
  ;({ fd } = await client.volume.create('/new'))
  good(await write(content, 0))
  good(await client.volume.top.fsync(client.volume.ctx, { fd, datasync: true }))
  await until('brick 0 has ended the log', 15_000, () => usage(0).undoLogFiles === 0)
  expect(usage(1).undoLogRecords).toBeGreaterThan(0)
  await join()
  fd = await client.volume.open('/new')
  await expectContent()
  await heal()
  await join(1)
  fd = await client.volume.open('/new')
  await expectContent()
})
