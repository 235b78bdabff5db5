/** Distribute over replica sets of real bricks: lock timeouts, retry bounds, and a brick added under a subdirectory mount. */

import { existsSync, mkdirSync, mkdtempSync, rmSync } from 'node:fs'
import { locks, posix } from '@ashlar/brick'
import { Errno, failure, gfidText, IPC_UPCALL, systemRandom } from '@ashlar/core'
import { xlators } from '@ashlar/host'
import { socketCalls } from '@ashlar/sys'
import {
  errnoOf,
  faultInjector,
  faultInjectorOf,
  good,
  scratchParent,
  SocketBrick,
  TestVolume,
  until,
} from '@ashlar/testkit'
import { tcpNetwork } from '@ashlar/transport'
import { expect, it, onTestFinished } from 'vitest'

async function setUp() {
  const home = mkdtempSync(`${scratchParent()}/ashlar-bounds-`)
  const bricks: SocketBrick[] = []
  const clients: TestVolume[] = []
  onTestFinished(async () => {
    for (const each of [...clients, ...bricks]) await each.stop()
    rmSync(home, { recursive: true })
  })
  for (const i of [0, 1]) {
    mkdirSync(`${home}/${i}`)
    const layers = [[posix, { directory: `${home}/${i}` }], locks, faultInjector] as const
    bricks.push(await SocketBrick.start({ layers }))
  }
  async function mount(type: string, count: number, subdirectory?: string) {
    const leaves = bricks.slice(0, count).map(
      ({ address }, i) => `volume c${i}
        type protocol/client
        option remote-host ${address.host}
        option remote-port ${address.port}
        option remote-subvolume /b
      end-volume\n`,
    )
    const names = leaves.map((_, i) => `c${i}`).join(' ')
    const client = await TestVolume.start({
      definitions: xlators.values(),
      env: { network: tcpNetwork(socketCalls) },
      uuid: gfidText(systemRandom().uuid()),
      subdirectory,
      volfile: `${leaves.join('')}volume top\ntype cluster/${type}\nsubvolumes ${names}\nend-volume`,
    })
    clients.push(client)
    await until('the bricks', 8000, () => client.events.length > 0)
    return client
  }
  const faultInjectors = bricks.map(brick => faultInjectorOf(brick.volume.graph.xlator('/b'))!)
  return { home, bricks, faultInjectors, mount }
}

it('replicate over Ashlar bricks needs no lock timeout, and takes no compounds', async () => {
  const client = await (await setUp()).mount('replicate', 2)
  expect(client.top.capabilities()).toMatchObject({ isAshlar: true, compounds: false })
})

it('an upcall registration reaches every replica, and again after a reconnect', async () => {
  const { mount, faultInjectors, bricks } = await setUp()
  const client = await mount('replicate', 2)
  const seen: number[] = []
  for (const [i, each] of faultInjectors.entries())
    each.interfere(
      (fop, args) =>
        void (fop === 'ipc' && (args as { op: number }).op === IPC_UPCALL && seen.push(i)),
    )
  await client.top.ipc(client.ctx, { op: IPC_UPCALL })
  expect(new Set(seen)).toEqual(new Set([0, 1]))
  bricks[1]!.disconnectAll()
  await until('the second registration', 8000, () => seen.length === 3)
  expect(seen.at(-1)).toBe(1)
})

it('rmdir fails instead of looping when a stale linkto file cannot be removed', async () => {
  const { mount, faultInjectors, bricks } = await setUp()
  const client = await mount('distribute', 2)
  good(await client.lookup('/'))
  good(await client.mkdir('/d'))
  const direct = await bricks[0]!.mount()
  const xdata = direct.fresh().setString('trusted.glusterfs.dht.linkto', 'c1')
  good(await direct.mknod('/d/stale', 0o101000, xdata))
  let attempts = 0
  faultInjectors[0]!.interfere(fop =>
    fop === 'unlink' && ++attempts ? failure(Errno.EACCES) : undefined,
  )
  expect(errnoOf(await client.rmdir('/d'))).toBe(Errno.ENOTEMPTY)
  expect(attempts).toBe(1)
  faultInjectors[0]!.interfere(undefined)
  good(await client.rmdir('/d'))
})

it('a subdirectory mount creates its directory on an added brick', async () => {
  const { home, mount } = await setUp()
  const before = await mount('distribute', 1)
  good(await before.lookup('/'))
  for (const path of ['/team', '/team/sub']) good(await before.mkdir(path))
  const client = await mount('distribute', 2, '/team/sub')
  expect(client.events.map(({ kind }) => kind)).toEqual(['child-up'])
  good(await client.lookup('/'))
  good(await client.mkdir('/new'))
  expect(existsSync(`${home}/1/team/sub/new`)).toBe(true)
  const missing = await mount('distribute', 2, '/nothing')
  await until('the rejection', 8000, () =>
    missing.events.some(({ kind }) => kind === 'auth-failed'),
  )
})
