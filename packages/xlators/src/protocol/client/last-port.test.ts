/** A running brick stays reachable while its glusterd is down or hangs. */

import { silentLog, systemClock, systemRandom } from '@ashlar/core'
import { good, scratchStorage, SocketBrick, until } from '@ashlar/testkit'
import { RpcServer, tcpNetwork } from '@ashlar/transport'
import { portmapProgram } from '@ashlar/wire'
import { expect, onTestFinished, test } from 'vitest'

const WAIT_MS = 15_000

async function start() {
  const brick = await SocketBrick.start({ layers: [scratchStorage] })
  const network = tcpNetwork()
  const portmap = { port: brick.address.port, hangs: false }
  const handle = call => {
    if (!portmap.hangs) call.reply({ ret: 0, errno: 0, status: 0, port: portmap.port })
  }
  const env = { clock: systemClock, random: systemRandom(), log: silentLog, network }
  const glusterd = new RpcServer({ env, programs: [{ program: portmapProgram, handle }] })
  const { port } = await glusterd.listen({ host: '127.0.0.1', port: 0 })
  onTestFinished(async () => {
    await brick.stop()
    await glusterd.close()
  })
  const mount = () => brick.mount({ options: { 'remote-port': `${port}` }, env: { network } })
  return { brick, glusterd, portmap, mount, volume: await mount() }
}

const countOf = (volume, kind: string) => volume.events.filter(each => each.kind === kind).length

test.each(['is down', 'hangs'])('a client reconnects while glusterd %s', async fault => {
  const { brick, glusterd, portmap, volume } = await start()
  if (fault === 'hangs') portmap.hangs = true
  else await glusterd.close()
  brick.disconnectAll()
  await until('the client is back', WAIT_MS, () => countOf(volume, 'child-up') === 2)
  good(await volume.lookup('/'))
})

test('the next graph of the process comes up with the brick, and never reports it down', async () => {
  const { glusterd, mount } = await start()
  await glusterd.close()
  expect(countOf(await mount(), 'child-down')).toBe(0)
})
