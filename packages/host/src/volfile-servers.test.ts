import { addressText, Dict, Errno, silentLog, type TcpAddress } from '@ashlar/core'
import { type IncomingCall, RpcServer } from '@ashlar/transport'
import { handshakeProgram } from '@ashlar/wire'
import { expect, onTestFinished, test } from 'vitest'
import { processEnv } from './process-environment.ts'
import { VolfileServers } from './volfile-servers.ts'
import { ServerVolfileSource } from './volfile-source.ts'

const env = processEnv(silentLog)
const listing = (text: string) => new Dict().setString('cluster.brick-vol-servers', text)

async function glusterd(reply: object) {
  const handle = (call: IncomingCall) => call.reply({ ret: 0, errno: 0, spec: '', ...reply })
  const server = new RpcServer({ env, programs: [{ program: handshakeProgram, handle }] })
  onTestFinished(() => server.close())
  return { server, address: (await server.listen({ host: '127.0.0.1', port: 0 })) as TcpAddress }
}

function follow(address: TcpAddress, brickName?: string) {
  const source = new ServerVolfileSource({
    env,
    servers: [address],
    volfileId: 'gv0',
    brickName,
  })
  onTestFinished(() => source.stop())
  const texts: string[] = []
  source.start({ volfile: text => texts.push(text), failed: () => undefined })
  return texts
}

test('listed servers follow the configured ones, in every spelling', () => {
  const servers = new VolfileServers([{ host: 'a', port: 24007 }])
  servers.next()
  servers.learn(listing('b a:24007 c:24107 fd00::1 [fd00::2]:24107 fd00::3:24007 d:0 /e '))
  expect(Array.from({ length: servers.count }, () => servers.next())).toEqual([
    { host: 'b', port: 24007 },
    { host: 'c', port: 24107 },
    { host: 'fd00::1', port: 24007 },
    { host: 'fd00::2', port: 24107 },
    { host: 'fd00::3', port: 24007 },
    { host: 'a', port: 24007 },
  ])
  servers.next()
  servers.learn(undefined)
  expect([servers.next(), servers.next()].map(addressText)).toEqual(['a:24007', 'b:24007'])
})

test('a client falls back to a listed server, past one that has left the pool', async () => {
  const detached = await glusterd({ ret: -1, errno: Errno.ENOENT })
  const second = await glusterd({ spec: 'second' })
  const xdata = listing(`${addressText(detached.address)} ${addressText(second.address)}`)
  const first = await glusterd({ spec: 'first', xdata })
  const texts = follow(first.address)
  await expect.poll(() => texts, { timeout: 10_000 }).toEqual(['first'])
  await first.server.close()
  await expect.poll(() => texts, { timeout: 10_000 }).toEqual(['first', 'second'])
})

test('a brick stays with its own glusterd', async () => {
  const second = await glusterd({ spec: 'second' })
  const first = await glusterd({ spec: 'first', xdata: listing(addressText(second.address)) })
  const brick = follow(first.address, '/brick')
  const client = follow(first.address)
  await expect.poll(() => [...brick, ...client], { timeout: 10_000 }).toEqual(['first', 'first'])
  await first.server.close()
  await expect.poll(() => client, { timeout: 10_000 }).toContain('second')
  expect(brick).toEqual(['first'])
})
