/** Which servers are asked for a volfile, how often, and when that is given up. */

import { mkdtempDisposableSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import {
  type Address,
  addressText,
  type Env,
  Errno,
  type Network,
  silentLog,
  systemClock,
  systemRandom,
  type TcpAddress,
} from '@ashlar/core'
import { type IncomingCall, RpcServer, tcpNetwork } from '@ashlar/transport'
import { handshakeProgram } from '@ashlar/wire'
import { afterEach, expect, test, vi } from 'vitest'
import { FileVolfileSource, ServerVolfileSource } from './volfile-source.ts'

const cleanups: (() => Promise<void> | void)[] = []
afterEach(async () => {
  for (const cleanup of cleanups.splice(0).reverse()) await cleanup()
})

/** An environment that notes where connections go. */
function watched(): { env: Env; asked: string[] } {
  const asked: string[] = []
  const network = tcpNetwork()
  const noting: Network = Object.create(network, {
    connect: {
      value: (address: Address, ...rest: never[]) => {
        asked.push(addressText(address))
        return (network.connect as (...all: unknown[]) => unknown).call(network, address, ...rest)
      },
    },
  })
  return {
    env: { clock: systemClock, random: systemRandom(), log: silentLog, network: noting },
    asked,
  }
}

/** An address that nobody listens at. */
async function deserted(env: Env): Promise<{ host: string; port: number }> {
  const server = new RpcServer({ env, programs: [] })
  const address = (await server.listen({ host: '127.0.0.1', port: 0 })) as {
    host: string
    port: number
  }
  await server.close()
  return address
}

test('fails with the reason after the configured attempts on each server', async () => {
  const { env, asked } = watched()
  const servers = [await deserted(env), await deserted(env)]
  const source = new ServerVolfileSource({ env, servers, attempts: 2, volfileId: 'gv0' })
  cleanups.push(() => source.stop())
  const reason = await new Promise<string>((resolve, reject) => {
    source.start({
      volfile: () => reject(new Error('nobody is there')),
      failed: (why, final) => {
        if (final) resolve(why)
      },
    })
  })
  expect(reason).toMatch(/is not reached: .*ECONNREFUSED/)
  const [first, second] = servers.map(addressText)
  expect(asked).toEqual([first, second, first, second])
})

test('keeps using a server that replies in the second round', async () => {
  const { env, asked } = watched()
  const away = await deserted(env)
  const late = await deserted(env)
  const server = new RpcServer({
    env,
    programs: [
      {
        program: handshakeProgram,
        handle: (call: IncomingCall) => call.reply({ ret: 0, errno: 0, spec: 'volume x' }),
      },
    ],
  })
  cleanups.push(() => server.close())
  const source = new ServerVolfileSource({ env, servers: [away, late], volfileId: 'gv0' })
  cleanups.push(() => source.stop())
  const volfile = new Promise<string>(resolve => {
    source.start({ volfile: resolve, failed: () => undefined })
  })
  await expect.poll(() => asked.length, { timeout: 5000, interval: 1 }).toBe(3)
  await server.listen(late)
  expect(await volfile).toBe('volume x')
  expect(asked.slice(0, 4)).toEqual([away, late, away, late].map(addressText))
  const before = asked.length
  await server.close()
  await expect.poll(() => asked.length, { timeout: 5000 }).toBeGreaterThan(before)
  expect(asked[before]).toBe(addressText(late))
})

test.each([
  ['gv0', 'volume, or it is not started'],
  ['/snaps/s1/gv0', "snapshot, or it is not activated. See 'gluster snapshot activate'"],
])('reports a stopped or missing volume as such: %s', async (volfileId, absence) => {
  const { env } = watched()
  const server = new RpcServer({
    env,
    programs: [
      {
        program: handshakeProgram,
        handle: (call: IncomingCall) => call.reply({ ret: -1, errno: Errno.ENOENT, spec: '' }),
      },
    ],
  })
  cleanups.push(() => server.close())
  const address = (await server.listen({ host: '127.0.0.1', port: 0 })) as TcpAddress
  const source = new ServerVolfileSource({ env, servers: [address], volfileId })
  cleanups.push(() => source.stop())
  const failure = new Promise<unknown[]>((resolve, reject) => {
    source.start({
      volfile: () => reject(new Error('there is none')),
      failed: (...how) => resolve(how),
    })
  })
  const reason = `no volfile for '${volfileId}' from ${addressText(address)}: there is no such ${absence}`
  expect(await failure).toEqual([reason, true, Errno.ENOENT])
})

test('a file that is cut off after its second replica is refused', () => {
  using directory = mkdtempDisposableSync(join(tmpdir(), 'ashlar-volfile-'))
  const file = join(directory.path, 'cut.vol')
  const client = (name: string) => `volume ${name}\n  type protocol/client\nend-volume\n`
  writeFileSync(file, client('a') + client('b'))
  const listener = { volfile: vi.fn(), failed: vi.fn() }
  new FileVolfileSource(file).start(listener)
  expect(listener.volfile).not.toHaveBeenCalled()
  expect(listener.failed.mock.calls[0]?.[0]).toContain("line 1: volume 'a' is not below the last")
})
