/** Clients of a brick that is down, at glusterd's real RPC server. */

import { silentLog, systemClock, systemRandom } from '@ashlar/core'
import { good, scratchStorage, SocketBrick, until } from '@ashlar/testkit'
import { tcpNetwork } from '@ashlar/transport'
import { expect, it, onTestFinished, vi } from 'vitest'
import { Portmap } from '../../services/bricks/portmap.ts'
import { ManagementServer } from './management-server.ts'
import { PortWatches } from './port-watches.ts'

const WAIT_MS = 15_000
const env = { clock: systemClock, random: systemRandom(), log: silentLog, network: tcpNetwork() }

it.each([0, 1])(
  'a client waits at a glusterd that restarts %i times, and then needs no further query',
  async restarts => {
    const brick = await SocketBrick.start({ layers: [scratchStorage] })
    const portmap = new Portmap()
    const watches = vi.spyOn(portmap, 'onSignIn').mock.calls
    const server = new ManagementServer({ env, state: { clientAccess: {} }, portmap })
    const address = await server.listen({ host: '127.0.0.1', port: 0 })
    onTestFinished(async () => {
      await brick.stop()
      await server.close()
    })
    const network = tcpNetwork()
    const volume = await brick.connect({
      options: { 'remote-port': `${address.port}` },
      env: { network },
    })
    await until('the client watches', WAIT_MS, () => watches.length === 1)
    if (restarts > 0) {
      await server.close()
      await server.listen(address)
      await until('the client watches again', WAIT_MS, () => watches.length === 2)
    }
    expect(volume.events.map(({ kind }) => kind)).toEqual(['child-down'])
    const connections = vi.spyOn(network, 'connect').mock.calls
    portmap.signIn(watches[0][0], brick.address.port, 1, undefined)
    await until('the client is back', WAIT_MS, () => volume.events.length > 1)
    good(await volume.lookup('/'))
    expect(connections.map(([{ port }]) => port)).toEqual([brick.address.port])
  },
)

it('ends each watch once: at the sign-in, at its expiry, or immediately beyond the limits', () => {
  const timers = new Set()
  const after = (_, run) => (timers.add(run), { cancel: () => timers.delete(run) })
  const portmap = new Portmap()
  const watches = new PortWatches({ ...env, clock: { after } }, portmap, 2)
  const sent = []
  const watch = (name, brick) => {
    const connection = { callback: (_, { port }) => sent.push(`${name} ${port}`) }
    watches.watch(connection, brick)
    return connection
  }
  watch('long', '/'.repeat(5000))
  watches.drop(watch('closed', '/a'))
  watch('first', '/a')
  watches.watch(watch('replaced', '/a'), '/b')
  watch('excess', '/a')
  portmap.signIn('/a', 7, 1, undefined)
  watch('raced', '/a')
  for (const expire of timers) expire()
  portmap.signIn('/b', 8, 1, undefined)
  expect(sent).toEqual(['long 0', 'excess 0', 'first 7', 'raced 7', 'replaced 0'])
  expect(timers.size).toBe(0)
})
