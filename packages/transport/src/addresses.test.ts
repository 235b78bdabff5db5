import { Server } from 'node:net'
import { type Address, silentLog, systemClock, systemRandom, type TcpAddress } from '@ashlar/core'
import { rootSkipReason } from '@ashlar/testkit'
import { expect, onTestFinished, test, vi } from 'vitest'
import { RpcClient } from './client.ts'
import { tcpNetwork } from './tcp-network.ts'

const env = { clock: systemClock, random: systemRandom(), log: silentLog, network: tcpNetwork() }

async function listen(host: string, port = 0) {
  const peers: TcpAddress[] = []
  const listener = await env.network.listen({ host, port }, stream => {
    peers.push(stream.remote as TcpAddress)
    const ignore = () => undefined
    return { opened: ignore, target: ignore, received: ignore, drained: ignore, closed: ignore }
  })
  onTestFinished(() => listener.close())
  return { peers, ...(listener.address as TcpAddress) }
}

function connect(address: Address, options: object = {}) {
  const connected = () => undefined
  const client = new RpcClient({ env, name: 'test', address: () => address, connected, ...options })
  onTestFinished(() => client.stop())
  client.start()
}

test('a listener on :: accepts both families and reports IPv4 peers plainly', async () => {
  const { peers, port } = await listen('::')
  for (const host of ['127.0.0.1', '::1', '[::1]']) connect({ host, port })
  await expect.poll(() => peers.map(peer => peer.host).sort()).toEqual(['127.0.0.1', '::1', '::1'])
})

test('without IPv6 it listens on 0.0.0.0', async () => {
  const spy = vi.spyOn(Server.prototype, 'listen').mockImplementationOnce(function (this: Server) {
    this.emit('error', Object.assign(new Error('no IPv6'), { code: 'EAFNOSUPPORT' }))
    return this
  })
  onTestFinished(() => spy.mockRestore())
  const { peers, host, port } = await listen('::')
  expect(host).toBe('0.0.0.0')
  connect({ host: '127.0.0.1', port })
  await expect.poll(() => peers.length).toBe(1)
})

test.skipIf(rootSkipReason('privileged ports'))(
  'a taken privileged port is skipped silently',
  async () => {
    await listen('127.0.0.1', 665)
    const { peers, port } = await listen('127.0.0.1')
    const draws = [0, 0, 7]
    const random = { ...env.random, integer: () => draws.shift() ?? 8 }
    const disconnected = vi.fn<() => void>()
    connect(
      { host: '127.0.0.1', port },
      { env: { ...env, random }, privilegedPort: () => true, disconnected },
    )
    await expect.poll(() => peers.map(peer => peer.port)).toEqual([672])
    expect(disconnected).not.toHaveBeenCalled()
  },
)
