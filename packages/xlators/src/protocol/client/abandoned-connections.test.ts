import { locks } from '@ashlar/brick'
import { AbandonedConnections } from '@ashlar/core'
import {
  faultInjector,
  faultInjectorOf,
  good,
  scratchStorage,
  SocketBrick,
  until,
} from '@ashlar/testkit'
import { expect, onTestFinished, test } from 'vitest'

test('a brick ends an abandoned connection only for a client that knows its token', async () => {
  const brick = await SocketBrick.start({ layers: [scratchStorage] })
  onTestFinished(() => brick.stop())
  const ids = () => brick.clients().map(each => each.client)
  const first = await brick.mount()
  const [id] = ids()
  const second = await brick.mount()
  const { process, leaves } = second.graph.info
  const abandon = async (token: string) => {
    AbandonedConnections.of(process, leaves[0]).admitted(token, id, () => {})({ isAbandoned: true })
    good(await second.lookup('/'))
  }
  await abandon('0'.repeat(32))
  expect(ids()).toContain(id)
  await abandon(first.graph.xlator(leaves[0]).lockLink.token)
  expect(ids()).not.toContain(id)
})

test('a brick runs no request of the next graph before the running writes of the abandoned connection', async () => {
  const brick = await SocketBrick.start({ layers: [scratchStorage, faultInjector, locks] })
  onTestFinished(() => brick.stop())
  const first = await brick.mount()
  const [{ client: id }] = brick.clients()
  const second = await brick.mount()
  await first.write('/f', 'old')
  const [oldFd, newFd] = [await first.open('/f'), await second.open('/f')]
  let release
  const disk = new Promise(resolve => (release = resolve))
  let writes = 0
  faultInjectorOf(brick.volume.graph.xlator('fault-injector')).interfere(async fop => {
    if (fop === 'writev' && ++writes === 1) await disk
  })
  const late = first.writeFd(oldFd, 'bad', 0)
  await until('the first write', 10_000, () => writes === 1)
  const { process, leaves } = second.graph.info
  const { token } = first.graph.xlator(leaves[0]).lockLink
  AbandonedConnections.of(process, leaves[0]).admitted(token, id, () => {})({ isAbandoned: true })
  const next = second.writeFd(newFd, 'new', 0)
  // The brick has read that write by the time it has admitted another client.
  await brick.mount()
  release()
  await late
  good(await next)
  expect(await second.read('/f')).toBe('new')
})
