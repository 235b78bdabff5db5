/** `.snaps` through a client's and the snapshot daemon's graphs. One set of bricks stands for the volume and its snapshots. */

import {
  type Ctx,
  type Env,
  Errno,
  gfidInode,
  OpenFlag,
  parseVolfile,
  systemRandom,
} from '@ashlar/core'
import { socketCalls } from '@ashlar/sys'
import { errnoOf, fopsCompliance, good, TestVolume, until, VolumeGraphs } from '@ashlar/testkit'
import { tcpNetwork } from '@ashlar/transport'
import { xlators } from '@ashlar/host'
import { afterAll, beforeAll, describe, expect, it } from 'vitest'
import { brickVolfile } from '../../model/volgen/brick.ts'
import { clientVolfile } from '../../model/volgen/client.ts'
import { snapdVolfile, snapshotClientVolfile } from '../../model/volgen/snapshot.ts'
import type { Volume } from '../../model/volume/volume.ts'
import { newVolume } from '../volumes/shape.ts'

const graphs = new VolumeGraphs(2)
const volume = withOptions(
  newVolume({ name: 'gv0' }, graphs.bricks, { random: systemRandom() } as Env),
  {
    'features.uss': 'on',
  },
)
let snapd: TestVolume
let port = 0
let client: TestVolume

function withOptions(base: Volume, options: Record<string, string>): Volume {
  return { ...base, options: new Map([...base.options, ...Object.entries(options)]) }
}

function daemonVolfile(names = ['s1', 's2'], options: Record<string, string> = {}): string {
  const byName = new Map(names.map(name => [name, `id-of-${name}`]))
  return snapdVolfile(withOptions(volume, options), { live: 'live', byName }).replace(
    'type protocol/server\n',
    `$&option transport.socket.bind-address 127.0.0.1\noption listen-port ${port}\n`,
  )
}

async function startDaemon(): Promise<void> {
  snapd = await TestVolume.start({
    volfile: daemonVolfile(),
    definitions: xlators.values(),
    env: { network: tcpNetwork(socketCalls) },
    openClient: async () => {
      const inner = await graphs.connect(snapshotClientVolfile(volume, 'trusted', false))
      return { graph: inner.graph, close: () => inner.stop() }
    },
  })
  port = (snapd.graph.xlator('gv0-server') as unknown as { address: { port: number } }).address.port
}

function connect(options: Record<string, string> = {}): Promise<TestVolume> {
  const address = `$&option remote-host 127.0.0.1\noption remote-port ${port}\n`
  const text = clientVolfile(withOptions(volume, options), 'trusted')
  return graphs.connect(text.replace('remote-subvolume snapd-gv0\n', address))
}

function daemonIs(ready: boolean): Promise<void> {
  const connection = client.graph.xlator('gv0-snapd-client')
  return until('the client has noticed', 8000, () => connection?.dump?.()['ready'] === ready)
}

async function openErrno(ctx: Ctx, path: string, flags = 0): Promise<number> {
  const loc = await client.loc(path)
  const fd = client.graph.openFd(loc.inode, { flags, pid: 1 })
  const reply = await client.top.open(ctx, { loc, fd, flags })
  fd.unref()
  return errnoOf(reply)
}

async function names(path: string, of = client): Promise<string[]> {
  return (await of.names(path)).filter(name => name !== '.' && name !== '..').sort()
}

beforeAll(async () => {
  await graphs.serve(volume.id, index => brickVolfile(volume, index, graphs.place))
  await startDaemon()
  client = await connect()
  good(await client.mkdir('/d'))
  good(await client.mkdir('/d/e'))
  await client.write('/d/f', 'content')
  await client.write('/d/secret', 'x', 0o600)
})
afterAll(async () => {
  await snapd.stop()
  await graphs.stop()
})

describe('the live volume', () => {
  for (const { title, run } of fopsCompliance(() => client)) it(title, run)

  it('keeps its capabilities, and does not count the daemon as a brick', async () => {
    const plain = await connect({ 'features.uss': 'off' })
    expect(client.top.capabilities()).toEqual(plain.top.capabilities())
    expect(client.graph.info.brickCount).toBe(2)
  })

  it('hides a real entry of the same name, and lists the entry point on request', async () => {
    const plain = await connect({ 'features.uss': 'off' })
    good(await plain.mkdir('/d/e/.snaps'))
    expect(await names('/d/e')).toEqual([])
    expect(await names('/')).not.toContain('.snaps')
    const showing = await connect({ 'features.show-snapshot-directory': 'on' })
    expect(await names('/', showing)).toEqual(['.snaps', ...(await names('/'))].sort())
  })
})

describe('the snapshot directory', () => {
  it('leads from every directory to the snapshots of that directory', async () => {
    expect(await names('/d/.snaps')).toEqual(['s1', 's2'])
    expect(await client.read('/d/.snaps/s1/f')).toBe('content')
    expect(await client.read('/.snaps/s2/d/f')).toBe('content')
  })

  it('lists a directory of many pages, with the inode numbers that stat returns', async () => {
    good(await client.mkdir('/many'))
    for (let n = 0; n < 60; n++) good(await client.mknod(`/many/${'x'.repeat(100)}${n}`))
    expect(await names('/many/.snaps/s1')).toEqual(await names('/many'))
    for (const { name, ino } of await client.list('/d/.snaps/s1')) {
      if (!name.startsWith('.'))
        expect(ino).toBe(gfidInode((await client.stat(`/d/.snaps/s1/${name}`)).gfid))
    }
  })

  it('numbers a file once per snapshot, and a directory once per entry point', async () => {
    const ino = async (path: string): Promise<bigint> => gfidInode((await client.stat(path)).gfid)
    const distinct = ['/d/f', '/d/.snaps/s1/f', '/d/.snaps/s2/f', '/d/.snaps/s1', '/.snaps/s1/d']
    expect(new Set(await Promise.all(distinct.map(ino))).size).toBe(distinct.length)
    expect(await ino('/.snaps/s1/d/f')).toBe(await ino('/d/.snaps/s1/f'))
  })

  it('fails every change with EROFS', async () => {
    expect(errnoOf(await client.mkdir('/d/.snaps/s1/new'))).toBe(Errno.EROFS)
    expect(errnoOf(await client.unlink('/d/.snaps/s1/f'))).toBe(Errno.EROFS)
    expect(errnoOf(await client.rename('/d/.snaps/s1/f', '/d/g'))).toBe(Errno.EROFS)
    expect(errnoOf(await client.rename('/d/f', '/d/.snaps'))).toBe(Errno.EROFS)
    expect(await openErrno(client.ctx, '/d/.snaps/s1/f', OpenFlag.RDWR)).toBe(Errno.EROFS)
  })

  it("applies the caller's permissions and the volume's root-squash", async () => {
    const user = { ...client.ctx, uid: 1000, gid: 1000 }
    expect(await openErrno(user, '/d/.snaps/s1/f')).toBe(0)
    expect(await openErrno(user, '/d/.snaps/s1/secret')).toBe(Errno.EACCES)
    snapd.graph.reconfigure(parseVolfile(daemonVolfile(undefined, { 'server.root-squash': 'on' })))
    expect(await openErrno(client.ctx, '/d/.snaps/s1/secret')).toBe(Errno.EACCES)
    snapd.graph.reconfigure(parseVolfile(daemonVolfile()))
    expect(await openErrno(client.ctx, '/d/.snaps/s1/secret')).toBe(0)
  })

  it('follows the active snapshots', async () => {
    const loc = await client.loc('/d/.snaps/s2/f')
    snapd.graph.reconfigure(parseVolfile(daemonVolfile(['s1', 's3'])))
    expect(await names('/.snaps')).toEqual(['s1', 's3'])
    expect(errnoOf(await client.top.stat(client.ctx, { loc }))).toBe(Errno.ESTALE)
  })

  it('alone fails while the daemon is down, and keeps its inodes over a restart', async () => {
    const loc = await client.loc('/d/.snaps/s1/e')
    const events = client.events.length
    await snapd.stop()
    await daemonIs(false)
    expect(errnoOf(await client.top.stat(client.ctx, { loc }))).toBe(Errno.ENOTCONN)
    expect(await client.read('/d/f')).toBe('content')
    expect(client.events.slice(events).map(({ kind }) => kind)).not.toContain('child-down')
    await startDaemon()
    await daemonIs(true)
    expect(good(await client.top.stat(client.ctx, { loc })).stat.gfid).toBe(loc.gfid)
  })
})
