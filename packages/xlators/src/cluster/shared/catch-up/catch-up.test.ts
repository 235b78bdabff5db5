/** Bricks that return to an earlier state, as after a power failure. e2e/durability/power-heals.long.test.ts has real disks. */

import { execFileSync } from 'node:child_process'
import {
  existsSync,
  readdirSync,
  renameSync,
  rmSync,
  statSync,
  truncateSync,
  writeFileSync,
} from 'node:fs'
import { Errno, failure, inodeLoc, SetAttr } from '@ashlar/core'
import { CatchUpCall } from '@ashlar/formats'
import { xlators } from '@ashlar/host'
import { BrickSet, errnoOf, faultInjector, faultInjectorOf, good, until } from '@ashlar/testkit'
import { afterEach, expect, it } from 'vitest'
import { disperse } from '../../disperse/index.ts'
import { replicate } from '../../replicate/index.ts'
import { healerOf } from '../heal/healer.ts'

const WAIT_MS = 20_000
const OPTIONS = { 'granular-entry-heal': 'on', 'read-subvolume-index': '0' }
let bricks: BrickSet
afterEach(async () => {
  await bricks.stop()
  for (const root of bricks.roots) rmSync(`${root}.saved`, { recursive: true, force: true })
})

const isBehind = (index: number) => existsSync(`${bricks.roots[index]}/.glusterfs/behind`)
const namesOn = (index: number) => readdirSync(`${bricks.roots[index]}/d`).sort()
const injector = (index: number) =>
  faultInjectorOf(bricks.brick(index).graph.xlator('testing-fault-injector'))!

/** Saves the state to which `losePower` returns, after a quiet time. */
function commit(index: number) {
  const saved = `${bricks.roots[index]}.saved`
  execFileSync('cp', ['-a', bricks.roots[index]!, saved])
  for (const list of ['unsynced-names', 'recently-changed'])
    rmSync(`${saved}/.glusterfs/indices/${list}`, { recursive: true, force: true })
}

function losePower(index: number) {
  const root = bricks.roots[index]!
  return bricks.restart(index, () => {
    rmSync(root, { recursive: true })
    renameSync(`${root}.saved`, root)
    writeFileSync(`${root}/.glusterfs/running`, 'an earlier boot')
  })
}

async function join(
  top: Parameters<BrickSet['join']>[0] = replicate,
  options: Record<string, string> = OPTIONS,
) {
  const graph = await bricks.join(top, options)
  const healer = healerOf(graph.top)!
  const up = () => healer.bricks.map(brick => brick.up)
  const allUp = () =>
    until('all bricks are up', WAIT_MS, () => !up().includes(false) && ![0, 1, 2].some(isBehind))
  return { ...graph, healer, up, allUp }
}

/** All bricks get changes that brick 0 has not committed. */
async function change() {
  bricks = await BrickSet.start({ count: 3, layers: () => [faultInjector] })
  await bricks.mkdir('/d')
  for (const name of ['old', 'gone', 'mode']) await bricks.write(`/d/${name}`, name)
  commit(0)
  const client = await join()
  good(await client.volume.rename('/d/old', '/d/new'))
  good(await client.volume.unlink('/d/gone'))
  good(await client.volume.setattr('/d/mode', SetAttr.MODE, { mode: 0o600 }))
  return client
}

async function syncWithoutFirst(client) {
  const { volume } = client
  await client.cut(0)
  const fd = await volume.open('/d', 0)
  good(await volume.top.fsyncdir(volume.ctx, { fd, datasync: false }))
  fd.unref()
}

it('does not read from a brick that has lost changes, and heals it', async () => {
  await change()
  await losePower(0)
  const { volume, healer, allUp } = await join()
  await allUp()
  expect((await volume.list('/d')).map(({ name }) => name)).not.toContain('gone')
  expect((await volume.stat('/d/mode')).mode & 0o777).toBe(0o600)
  expect(await healer.healPending!()).toBe(0)
  expect([0, 1, 2].map(namesOn)).toEqual(Array(3).fill(['mode', 'new']))
  expect(statSync(`${bricks.roots[0]}/d/mode`).mode & 0o777).toBe(0o600)
})

it.each(['xattrop', 'lookup'])(
  'keeps the brick out and in heal info while %s fails, also after a clean restart',
  async failing => {
    await change()
    await losePower(0)
    await bricks.restart(0)
    // The handshake's own lookup of the root has no xdata.
    for (const index of [1, 2])
      injector(index).interfere((fop, { xdata }) =>
        fop === failing && (fop !== 'lookup' || xdata?.has('list-xattr'))
          ? failure(Errno.ENOSPC)
          : undefined,
      )
    const { healer, up, allUp } = await join()
    await until('heal info names the cause', WAIT_MS, async () =>
      /catching up.*No space/.test(JSON.stringify((await healer.info())[0])),
    )
    expect(up()).toEqual([false, true, true])
    injector(1).interfere(undefined)
    await allUp()
  },
)

it.each([
  ['merges a directory after a blackout', false, ['gone', 'mode', 'new', 'old']],
  ['keeps changes that were synced without the brick that failed first', true, ['mode', 'new']],
])('%s', async (_, syncs, names) => {
  const client = await change()
  if (syncs) await syncWithoutFirst(client)
  await bricks.leave()
  for (const index of [1, 2]) commit(index)
  for (const index of [0, 1, 2]) await losePower(index)
  const { healer, allUp } = await join()
  await allUp()
  expect(await healer.healPending!()).toBe(0)
  expect([0, 1, 2].map(namesOn)).toEqual([names, names, names])
  for (const root of bricks.roots) expect(statSync(`${root}/d/mode`).mode & 0o777).toBe(0o600)
})

it('ends the absence of a brick that has missed only a sync, so that the next one holds the history', async () => {
  const client = await change()
  const isAbsent = () =>
    existsSync(`${bricks.roots[1]}/.glusterfs/history/absent.trusted.afr.gv0-client-0`)
  await syncWithoutFirst(client)
  expect(isAbsent()).toBe(true)
  await client.reconnect(0)
  await until('the absence has ended', WAIT_MS, () => !isAbsent())
})

it.each([
  ['does not blame the only good replica of a directory, if the others are older', false],
  ['blames it despite their times, if they have synced without it', true],
])('%s', async (_, syncs) => {
  const client = await change()
  if (syncs) await syncWithoutFirst(client)
  await bricks.leave()
  await losePower(0)
  await bricks.brick(0).write('/d/later', '')
  for (const stale of [1, 2]) await bricks.blame(0, '/d', stale, [0, 0, 1])
  await (await join()).allUp()
  const blame = bricks.xattr(1, '/d', 'trusted.afr.gv0-client-0')?.readInt32BE(8) ?? 0
  expect(blame > 0).toBe(syncs)
})

it('keeps the unsynced writes of a witness that only a stale replica blames', async () => {
  bricks = await BrickSet.start({ count: 3 })
  await bricks.write('/f', 'old')
  for (const current of [0, 1]) await bricks.blame(current, '/f', 2, [1, 0, 0])
  await bricks.blame(2, '/f', 1, [1, 0, 0])
  commit(0)
  const writer = await join()
  good(await writer.volume.writeFd(await writer.volume.open('/f'), 'longer'))
  await bricks.leave()
  await losePower(0)
  const { volume, healer, allUp } = await join()
  await allUp()
  expect(await healer.healPending!()).toBe(0)
  expect(await volume.read('/f')).toBe('longer')
})

it.each([
  ['replica', replicate, OPTIONS],
  ['fragment', disperse, { redundancy: '1' }],
])(
  'does not read a %s that lost the writes of a client which died with it',
  async (_, top, options) => {
    bricks = await BrickSet.start({ count: 3 })
    await (await join(top, options)).volume.write('/f', 'o'.repeat(4096))
    await bricks.leave()
    commit(0)
    const writer = await join(top, options)
    const fd = await writer.volume.open('/f')
    for (let offset = 0; offset < 4096; offset += 1024)
      good(
        await writer.volume.top.writev(writer.volume.ctx, {
          fd,
          data: Buffer.alloc(1024, 'n'),
          offset,
          flags: 0,
        }),
      )
    await Promise.all([0, 1, 2].map(index => writer.cut(index)))
    await losePower(0)
    const { volume, allUp } = await join(top, options)
    await allUp()
    expect(await volume.read('/f')).toBe('n'.repeat(4096))
  },
)

it('serves no empty file from a new replica whose source fails during the heal', async () => {
  bricks = await BrickSet.start({ count: 2 })
  await bricks.write('/f', 'text', [0])
  for (const index of [0, 1]) await bricks.blame(index, '/', 1, [1, 1, 1])
  const client = await join()
  client.faultInjector(0).interfere(fop => (fop === 'readv' ? failure(Errno.ENOTCONN) : undefined))
  expect(await client.healer.healPending!()).toBe(1)
  await client.cut(0)
  await expect(client.volume.read('/f')).rejects.toThrow(`errno ${Errno.EIO}`)
})

it.each([
  ['replica', replicate, OPTIONS],
  ['fragment', disperse, { redundancy: '1' }],
])('sets aside an indexed %s of which only the handle has survived', async (_, top, options) => {
  bricks = await BrickSet.start({ count: 3, layers: () => [xlators.get('features/bitrot-stub')!] })
  const client = await join(top, options)
  await client.cut(2)
  await client.volume.write('/f', 'text')
  await bricks.leave()
  rmSync(`${bricks.roots[0]}/f`)
  good(await bricks.brick(1).unlink('/f'))
  await join(top, { ...options, 'iam-self-heal-daemon': 'on' })
  await until('the index is empty', WAIT_MS, () => bricks.indices(0).xattrop.length === 0)
  expect(readdirSync(`${bricks.roots[0]}/.glusterfs/set-aside`)).toHaveLength(1)
})

it('ends a dispersed file with its fragments if a blackout has kept only the size of an append', async () => {
  bricks = await BrickSet.start({ count: 3 })
  const writer = await join(disperse, { redundancy: '1', 'eager-lock-timeout': '60' })
  await writer.volume.write('/f', 's'.repeat(1024) + 'u'.repeat(2048))
  await Promise.all([0, 1, 2].map(index => writer.cut(index)))
  for (const index of [0, 1]) truncateSync(`${bricks.roots[index]}/f`, 512)
  for (const index of [0, 1, 2]) {
    await bricks.restart(index, () => commit(index))
    await losePower(index)
  }
  const { volume, allUp } = await join(disperse, { redundancy: '1', 'iam-self-heal-daemon': 'on' })
  await allUp()
  await until('all is healed', WAIT_MS, () =>
    [0, 1, 2].every(index => bricks.indices(index).xattrop.length === 0),
  )
  expect(await volume.read('/f')).toBe('s'.repeat(1024))
})

it('shows the history only to root', async () => {
  bricks = await BrickSet.start({ count: 1 })
  const { top, ctx } = bricks.brick(0)
  expect(errnoOf(await top.ipc({ ...ctx, uid: 1000 }, { op: CatchUpCall.HISTORY }))).toBe(
    Errno.EPERM,
  )
})

it('takes a file for deleted if one brick has kept only its handle', async () => {
  bricks = await BrickSet.start({ count: 3 })
  const gfid = await bricks.write('/file', 'content')
  rmSync(`${bricks.roots[0]}/file`)
  for (const index of [1, 2]) good(await bricks.brick(index).unlink('/file'))
  const { volume, allUp } = await join()
  await allUp()
  const loc = inodeLoc((await volume.loc('/')).inode.table.obtain(gfid))
  expect(errnoOf(await volume.top.lookup(volume.ctx, { loc }))).toBe(Errno.ESTALE)
})
