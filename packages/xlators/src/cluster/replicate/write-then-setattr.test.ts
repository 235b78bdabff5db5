/** A write and a setattr in one compound, under both locks, on real bricks. */

import { readFileSync, statSync } from 'node:fs'
import { Errno, failure, Iatt, LockCommand, LockType, SetAttr, stepsOf } from '@ashlar/core'
import { METADATA_START } from '@ashlar/formats'
import { BrickSet, countedNetwork, errnoOf, good, until } from '@ashlar/testkit'
import { tcpNetwork } from '@ashlar/transport'
import { afterEach, expect, test, vi } from 'vitest'
import { replicate } from './index.ts'

const DONE = ['text', 0o640, 7, 5]
let bricks: BrickSet

afterEach(async () => {
  vi.restoreAllMocks()
  await bricks.stop()
})

async function start() {
  bricks = await BrickSet.start({ count: 3 })
  await bricks.write('/f', '')
  const network = countedNetwork(tcpNetwork())
  const client = await bricks.join(replicate, { 'quorum-type': 'auto' }, { network })
  const { top, ctx } = client.volume
  const fd = await client.volume.open('/f')
  const stat = Object.assign(new Iatt(), { mode: 0o640, uid: 7, mtime: 5 })
  const steps = stepsOf({
    write: { ctx, args: { fd, data: Buffer.from('text'), offset: 0, flags: 0 } },
    setattr: { ctx, args: { fd, stat, valid: SetAttr.MODE | SetAttr.UID | SetAttr.MTIME } },
  })
  const send = async () => good(await top.compound(ctx, { steps })).replies.map(errnoOf)
  return { client, network, send }
}

function onDisk(index: number) {
  const path = `${bricks.roots[index]}/f`
  const { mode, uid, mtimeMs } = statSync(path)
  return [readFileSync(path, 'utf8'), mode & 0o7777, uid, mtimeMs / 1000]
}

/** The data and metadata counters of a changelog on one brick. */
function counters(index: number, name: string) {
  const value = bricks.xattr(index, '/f', `trusted.afr.${name}`) ?? Buffer.alloc(12)
  return [value.readInt32BE(0), value.readInt32BE(4)]
}

const asRoot = test.skipIf(process.getuid!() !== 0)
const OK = errnoOf({ ok: true })

asRoot('a write and its setattr share one compound', async () => {
  const { network, send } = await start()
  network.take()
  expect(await send()).toEqual([OK, OK])
  const changes = network.take().filter(({ name }) => /WRITE|SETATTR/.test(name))
  expect(changes.map(({ name }) => name)).toEqual(
    Array(3).fill('COMPOUND(INODELK WRITE INODELK FSETATTR)'),
  )
  expect([0, 1, 2].map(onDisk)).toEqual([DONE, DONE, DONE])
})

asRoot.each([
  ['data', 0n],
  ['metadata', METADATA_START],
])('waits for a %s lock that another client holds on one brick', async (_kind, from) => {
  const { client, send } = await start()
  const other = bricks.brick(1)
  const loc = await other.loc('/f')
  const lock = (type: number) => {
    const flock = { type, whence: 0, start: from, len: 0n, pid: 1, lkOwner: 'other' }
    const args = { loc, domain: client.volume.top.name, command: LockCommand.SETLK, flock }
    return other.top.inodelk(other.ctx, args)
  }
  good(await lock(LockType.WRLCK))
  let waits = false
  client.faultInjector(1).interfere((_fop, args) => {
    waits ||= 'command' in args && args.command === LockCommand.SETLKW
  })
  const sending = send()
  await until('the wait', 8000, () => waits)
  expect(onDisk(1)[2]).toBe(0)
  good(await lock(LockType.UNLCK))
  expect(await sending).toEqual([OK, OK])
  expect([0, 1, 2].map(onDisk)).toEqual([DONE, DONE, DONE])
})

asRoot.each([
  ['is down', [1, 1]],
  ['fails the setattr', [0, 1]],
])('blames a brick that %s', async (fault, blame) => {
  const { client, send } = await start()
  if (fault === 'is down') await client.cut(2)
  else
    client.faultInjector(2).interfere(fop => (fop === 'fsetattr' ? failure(Errno.EIO) : undefined))
  expect(await send()).toEqual([OK, OK])
  expect([0, 1].map(onDisk)).toEqual([DONE, DONE])
  expect([0, 1].map(index => counters(index, bricks.childName(2)))).toEqual([blame, blame])
})

asRoot('leaves the attributes to self-heal if the write has no quorum', async () => {
  const { client, send } = await start()
  for (const index of [1, 2])
    client
      .faultInjector(index)
      .interfere(fop => (fop === 'writev' ? failure(Errno.ENOSPC) : undefined))
  expect(await send()).toEqual([Errno.ENOSPC])
  expect(counters(0, 'dirty')[1]).toBe(1)
})
