/** When a brick hears that a file is closed. */

import { locks } from '@ashlar/brick'
import {
  Errno,
  failure,
  LockCommand,
  LockType,
  NO_CAPABILITIES,
  type Reply,
  type Step,
} from '@ashlar/core'
import {
  countedNetwork,
  good,
  faultInjector,
  faultInjectorOf,
  scratchStorage,
  SocketBrick,
  until,
} from '@ashlar/testkit'
import { tcpNetwork } from '@ashlar/transport'
import { afterEach, expect, onTestFinished, test, vi } from 'vitest'
import { Peer } from './client/peer.ts'

const WAIT_MS = 5000

afterEach(() => {
  vi.restoreAllMocks()
})

test('a GlusterFS brick is sent a release only after it has replied to all calls on the fd', async () => {
  vi.spyOn(Peer.prototype, 'capabilities', 'get').mockReturnValue(NO_CAPABILITIES)
  const network = countedNetwork(tcpNetwork())
  const brick = await SocketBrick.start({ layers: [scratchStorage, faultInjector, locks] })
  onTestFinished(() => brick.stop())
  const volume = await brick.mount({ env: { network } })
  await volume.write('/f', 'text')
  const fd = await volume.open('/f')
  let asked = false
  let answer = (): void => {}
  const mayAnswer = new Promise<void>(resolve => (answer = resolve))
  faultInjectorOf(brick.volume.graph.xlator('fault-injector'))?.interfere(async fop => {
    if (fop !== 'fstat') return undefined
    asked = true
    await mayAnswer
    return undefined
  })
  network.take()
  const stat = volume.top.fstat(volume.ctx, { fd })
  await until('the request', WAIT_MS, () => asked)
  fd.unref()
  // Whatever it was told is sent before this.
  good(await volume.top.statfs(volume.ctx, { loc: await volume.loc('/') }))
  expect(network.take().map(call => call.name)).not.toContain('RELEASE')
  answer()
  good(await stat)
  await until('the release', WAIT_MS, () => brick.clients()[0]?.fds === 0)
})

test.each([
  ['succeeds', undefined, [true, true]],
  ['fails', failure(Errno.EAGAIN), [false]],
])('a release waits for a compound whose first step %s', async (_, first, outcomes) => {
  const brick = await SocketBrick.start({ layers: [scratchStorage, faultInjector, locks] })
  onTestFinished(() => brick.stop())
  const volume = await brick.mount()
  await volume.write('/f', 'text')
  const [fd, loc] = [await volume.open('/f'), await volume.loc('/f')]
  let resume = (): void => {}
  const resumed = new Promise<void>(resolve => (resume = resolve))
  faultInjectorOf(brick.volume.graph.xlator('fault-injector'))?.interfere(async fop =>
    fop === 'stat' ? resumed.then(() => first) : undefined,
  )
  const steps: Step[] = [
    { fop: 'stat', args: { loc } },
    { fop: 'fstat', args: { fd } },
  ]
  const reply = volume.top.compound(volume.ctx, { steps })
  fd.unref()
  good(await volume.top.statfs(volume.ctx, { loc }))
  resume()
  expect(good(await reply).replies.map(({ ok }) => ok)).toEqual(outcomes)
  await until('the release', WAIT_MS, () => brick.clients()[0]?.fds === 0)
})

test('a flush that arrives while its lock is reclaimed does not use the number of a released fd', async () => {
  const brick = await SocketBrick.start({ layers: [scratchStorage, locks, faultInjector] })
  onTestFinished(() => brick.stop())
  const volume = await brick.mount()
  const { top, ctx } = volume
  await volume.write('/f', 'text')
  const fd = await volume.open('/f')
  const flock = {
    type: LockType.WRLCK,
    whence: 0,
    start: 0n,
    len: 0n,
    pid: 1,
    lkOwner: ctx.lkOwner,
  }
  good(await top.lk(ctx, { fd, command: LockCommand.SETLK, flock }))
  let closed: Promise<Reply<'flush'>> | undefined
  const flushes: number[] = []
  faultInjectorOf(brick.volume.graph.xlator('/b'))?.interfere(async fop => {
    // The client has reopened the file, and is reclaiming its lock.
    if (fop === 'lk') closed ??= top.flush(ctx, { fd }).finally(() => fd.unref())
    if (fop === 'flush' && closed !== undefined) flushes.push(fd.references)
    return undefined
  })
  brick.disconnectAll()
  await until(
    'the reconnect',
    WAIT_MS,
    async () => fd.references === 0 && (await volume.lookup('/')).ok,
  )
  good((await closed) as Reply<'flush'>)
  expect(flushes.some(references => references > 0)).toBe(true)
})
