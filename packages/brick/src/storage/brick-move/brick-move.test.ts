// Two bricks on real directories and sockets. After a seal their trees must be identical.
import * as fs from 'node:fs'
import { tmpdir } from 'node:os'
import { Dict, Errno, KEEP_SIZE, OpenFlag, ROOT_CTX, Xattrop } from '@ashlar/core'
import { decodePage, encodeDelta, PAGE_BYTES, UNDO_KEY } from '@ashlar/formats'
import { controlOf } from '@ashlar/host'
import {
  brickContents,
  randomChange,
  SeededRandom,
  errnoOf,
  good,
  scratchParent,
  sized,
  SocketBrick,
  until,
} from '@ashlar/testkit'
import { afterEach, beforeEach, describe, expect, test } from 'vitest'
import { brickStorage } from '../index.ts'
import { INCOMING_MARKER } from './protocol.ts'

const WAIT_MS = 20_000

describe('a brick move', () => {
  let home: string
  let source: SocketBrick
  let target: SocketBrick
  let generation: number
  const serve = (name: string, port = 0) =>
    SocketBrick.start({
      layers: [[brickStorage, { directory: `${home}/${name}` }]],
      options: { 'transport.socket.listen-port': `${port}` },
    })
  const request = (brick: SocketBrick, action, position = ++generation, force = false) =>
    controlOf(brick.volume.graph, 'storage/posix')!.move({
      action,
      force,
      secret: 'secret',
      position: [0, position],
      destination: {
        'remote-host': '127.0.0.1',
        'remote-port': `${target.address.port}`,
        'remote-subvolume': '/b',
      },
    })
  const reaches = (state: string) =>
    until(state, WAIT_MS, async () => {
      const report = await request(source, 'report')
      if (report.state === state) return report
      throw new Error(JSON.stringify(report))
    })
  const start = async () => {
    await request(target, 'receive')
    await request(source, 'copy')
  }
  const sealAndCompare = async () => {
    await reaches('complete')
    await request(source, 'seal')
    expect(brickContents(`${home}/target`)).toEqual(brickContents(`${home}/source`))
    expect(fs.readdirSync(`${home}/target/.glusterfs`).join()).not.toContain('incoming')
  }

  beforeEach(async ({ task }) => {
    // tmpfs does not report preallocated ranges.
    const parent = task.name.includes('preallocation') ? tmpdir() : scratchParent()
    home = fs.mkdtempSync(`${parent}/ashlar-move-`)
    fs.mkdirSync(`${home}/source`)
    fs.mkdirSync(`${home}/target/.glusterfs`, { recursive: true })
    fs.writeFileSync(`${home}/target/${INCOMING_MARKER}`, '{}')
    generation = 0
    ;[source, target] = await Promise.all([serve('source'), serve('target')])
  })
  afterEach(async () => {
    await source.stop()
    await target.stop()
    fs.rmSync(home, { recursive: true })
  })

  test('carries the undo log', async () => {
    const { volume } = source
    const { fd } = await volume.create('/f')
    good(await volume.writeFd(fd, 'a'.repeat(512)))
    const dict = encodeDelta({ dirty: [1, 1] })
    good(await volume.top.fxattrop(volume.ctx, { fd, op: Xattrop.ADD_ARRAY64, dict }))
    good(await volume.writeFd(fd, 'b'.repeat(512)))
    await start()
    await sealAndCompare()
    await target.stop()
    target = await serve('target')
    const args = { fd: await target.volume.open('/f'), offset: 0, size: PAGE_BYTES, flags: 0 }
    const xdata = new Dict().setInt(UNDO_KEY, 1)
    const { data } = good(await target.volume.top.readv(volume.ctx, { ...args, xdata }))
    expect(decodePage(data)?.records).toMatchObject([
      { intact: true, previous: Buffer.alloc(512, 'a') },
    ])
  })

  test("carries the last stripe that GlusterFS's disperse rewrites with O_APPEND", async () => {
    const { volume } = source
    const { fd } = await volume.create('/f')
    good(await volume.setxattr('/f', { 'trusted.ec.config': Buffer.alloc(8) }))
    good(await volume.writeFd(fd, 'a'.repeat(8192)))
    await start()
    await reaches('complete')
    const write = { fd, data: Buffer.alloc(512, 'b'), offset: 8192 - 512, flags: OpenFlag.APPEND }
    good(await volume.top.writev(volume.ctx, write))
    await sealAndCompare()
  })

  test.each(Array.from({ length: sized(1, 25) }, (_, n) => n + 5))(
    'mirrors random changes across restarts of either brick (seed %i)',
    async seed => {
      const rng = new SeededRandom(seed, 'changes')
      const work = async (count: number) => {
        for (let n = 0; n < count; n++) {
          await randomChange(source.volume, rng)
          await new Promise(resolve => setImmediate(resolve))
        }
      }
      await work(300)
      await start()
      for (const restarted of ['none', rng.pick(['source', 'target']), 'none']) {
        if (restarted === 'source') {
          await source.stop()
          source = await serve('source')
        } else if (restarted === 'target') {
          await target.stop()
          await reaches('connecting')
          target = await serve('target', target.address.port)
        }
        await work(200)
        await start()
        await until('a round under load', WAIT_MS, async () => {
          await work(150)
          return (await request(source, 'report')).state === 'complete'
        })
      }
      await work(200)
      await sealAndCompare()
      expect(Object.keys(brickContents(`${home}/target`)).length).toBeGreaterThan(4)
    },
  )

  test.each(['source', 'target'])(
    'goes on from its checkpoint after a restart of the %s',
    async side => {
      for (const name of ['kept', 'changed', 'removed']) await source.volume.write(`/${name}`, name)
      await start()
      await reaches('complete')
      // A session that compared the trees again would replace this.
      fs.writeFileSync(`${home}/target/kept`, 'not compared')
      if (side === 'source') {
        await source.stop()
        source = await serve('source')
      } else {
        await target.stop()
        await source.volume.write('/while-down', 'new')
        await reaches('connecting')
        target = await serve('target', target.address.port)
      }
      const fd = await source.volume.open('/changed')
      good(await source.volume.writeFd(fd, 'CHANGED'))
      fd.unref()
      good(await source.volume.unlink('/removed'))
      await start()
      await reaches('complete')
      await request(source, 'seal')
      expect(fs.readFileSync(`${home}/target/kept`, 'utf8')).toBe('not compared')
      expect(fs.readFileSync(`${home}/target/changed`, 'utf8')).toBe('CHANGED')
      expect(fs.readdirSync(`${home}/target`)).toEqual(fs.readdirSync(`${home}/source`))
      await request(source, 'end')
      expect(fs.existsSync(`${home}/source/.glusterfs/journal`)).toBe(false)
    },
  )

  test('keeps holes and heal indices, and follows a rename without copying again', async () => {
    const { volume } = source
    good(await volume.mkdir('/a'))
    good(await volume.mkdir('/a/b'))
    await volume.write('/a/b/sparse', 'start')
    const fd = await volume.open('/a/b/sparse')
    good(await volume.writeFd(fd, 'end', 8_000_000))
    fd.unref()
    const index = '.glusterfs/indices/entry-changes/00000000-0000-0000-0000-000000000001'
    fs.mkdirSync(`${home}/source/${index}`, { recursive: true })
    fs.mkdirSync(`${home}/target/.glusterfs/indices`)
    fs.writeFileSync(`${home}/source/${index}/a`, '')
    await start()
    await reaches('complete')
    const before = fs.statSync(`${home}/target/a/b/sparse`)
    expect(before.blocks).toBeLessThan(1000)
    await request(source, 'pause')
    good(await volume.rename('/a/b', '/b'))
    good(await volume.rename('/a', '/b/a'))
    await sealAndCompare()
    expect(fs.statSync(`${home}/target/b/sparse`).birthtimeMs).toBe(before.birthtimeMs)
    expect(fs.readdirSync(`${home}/target/${index}`)).toEqual(['a'])
  })

  test('copies preallocation, and mirrors its changes', async () => {
    const { volume } = source
    const MiB = 1024 * 1024
    await volume.write('/f', 'start')
    const fd = await volume.open('/f')
    const reserve = async (flags: number, offset: number) =>
      good(await volume.top.fallocate(ROOT_CTX, { fd, flags, offset, length: 2 * MiB }))
    const used = () => Math.round((fs.statSync(`${home}/target/f`).blocks * 512) / MiB)
    await reserve(0, 4 * MiB)
    await reserve(KEEP_SIZE, 8 * MiB)
    await start()
    await reaches('complete')
    expect(used()).toBe(4)
    await reserve(KEEP_SIZE, 16 * MiB)
    good(await volume.top.discard(ROOT_CTX, { fd, offset: 4 * MiB, length: MiB }))
    fd.unref()
    await sealAndCompare()
    expect(used()).toBe(5)
  })

  test('empties a directory that was deleted as a tree and created again with its gfid', async () => {
    const { volume } = source
    const identity = volume.fresh()
    good(await volume.mkdir('/tree', 0o755, identity))
    await volume.write('/tree/file', 'old')
    await start()
    await reaches('complete')
    await request(source, 'pause')
    good(await volume.rmdir('/tree', 1))
    good(await volume.mkdir('/tree', 0o755, identity))
    await request(source, 'seal')
    expect(fs.readdirSync(`${home}/target/tree`)).toEqual([])
  })

  test('holds fops after the seal, and runs them on the brick that wins', async () => {
    await source.volume.write('/file', 'old')
    const fd = await source.volume.open('/file')
    await start()
    await sealAndCompare()
    const undone = source.volume.writeFd(fd, 'one')
    await expect(request(source, 'copy', 1)).rejects.toThrow('older')
    expect(fs.readFileSync(`${home}/source/file`, 'utf8')).toBe('old')
    await start()
    good(await undone)
    await sealAndCompare()

    const forwarded = source.volume.writeFd(fd, 'two')
    void request(source, 'forward')
    good(await forwarded)
    expect(fs.readFileSync(`${home}/source/file`, 'utf8')).toBe('one')
    expect(fs.readFileSync(`${home}/target/file`, 'utf8')).toBe('two')
    fd.unref()
  })

  test('leaves a file without a gfid behind with force, and copies the others', async () => {
    fs.writeFileSync(`${home}/source/stray`, 'data')
    await source.volume.write('/odd\udcff', 'data')
    await start()
    await reaches('complete')
    expect(await request(source, 'seal', undefined, true)).toMatchObject({
      state: 'sealed',
      files: 1,
      omitted: { count: 1 },
    })
  })

  test('reports a file without a gfid, and seals only when it is repaired', async () => {
    fs.writeFileSync(`${home}/source/stray`, 'data')
    await start()
    expect((await reaches('complete')).omitted).toMatchObject({
      count: 1,
      files: [{ path: '/stray' }],
    })
    await expect(request(source, 'seal')).rejects.toThrow('no gfid')
    fs.rmSync(`${home}/source/stray`)
    await start()
    await sealAndCompare()
  })

  test('rejects commands without the secret', async () => {
    const command = JSON.stringify({ secret: 'other', session: '', name: 'begin', args: {} })
    const xdata = new Dict().setBytes('brick-move.command', Buffer.from(command))
    const send = () => target.volume.top.ipc(ROOT_CTX, { op: 0x4d4f5645, xdata })
    expect(errnoOf(await send())).toBe(Errno.EOPNOTSUPP)
    await request(target, 'receive')
    expect(errnoOf(await send())).toBe(Errno.EPERM)
  })
})
