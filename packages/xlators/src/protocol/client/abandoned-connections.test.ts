import { good, scratchStorage, SocketBrick } from '@ashlar/testkit'
import { expect, onTestFinished, test } from 'vitest'
import { AbandonedConnections } from './abandoned-connections.ts'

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
