/** The refill of a new brick: its batches, and its progress wherever an operator looks for it. */

import { execFileSync } from 'node:child_process'
import { existsSync, readFileSync, rmSync, statSync } from 'node:fs'
import { chmod, mkdir, writeFile } from 'node:fs/promises'
import { Cluster, succeed, until, WAIT_MS } from '@ashlar/testkit'
import { describe, expect, it } from 'vitest'
import { obstacle } from '../support/mounted.ts'

const FILES = 40
const FILE_BYTES = 8192

const get = ({ env }, path) =>
  succeed('curl', ['-sf', '--unix-socket', env.ASHLAR_API_SOCKET, `http://localhost${path}`])
const refillJob = async cluster =>
  JSON.parse(await get(cluster, '/v1/jobs')).find(({ kind }) => kind === 'refill')

describe.skipIf(obstacle !== undefined)('a refill', { timeout: 300_000 }, () => {
  it.each([
    ['replica 3', FILE_BYTES],
    ['disperse 3 redundancy 1', FILE_BYTES / 2],
  ])('of %s shows its progress, also after a restart of glusterd', async (type, bytesOnBrick) => {
    await using cluster = await Cluster.start()
    const job = () => refillJob(cluster)
    const summary = (...flags) =>
      cluster.command('volume', 'heal', 'gv0', 'info', 'summary', ...flags)
    await cluster.volume('gv0', 3, {}, type.split(' '))
    const mount = await cluster.mount('gv0')
    await mkdir(`${mount.path}/d`)
    for (let n = 0; n < FILES; n++)
      await writeFile(`${mount.path}/d/${n}`, Buffer.alloc(FILE_BYTES, n))
    await chmod(`${mount.path}/d/1`, 0o4750)
    // The files are older than this ACL, so their copies must not inherit it.
    const acl =
      '0x0200000001000700ffffffff02000700e803000004000500ffffffff10000700ffffffff20000500ffffffff'
    execFileSync('setfattr', [
      '-n',
      'system.posix_acl_default',
      '-v',
      acl,
      `${cluster.brickPath('gv0', 1)}/d`,
    ])
    execFileSync('setfattr', [
      '-n',
      'system.posix_acl_default',
      '-v',
      acl,
      `${cluster.brickPath('gv0', 2)}/d`,
    ])
    await mount.unmount()
    expect(await job()).toBeUndefined()

    await cluster.command('volume', 'heal', 'gv0', 'disable')
    const fresh = cluster.brickPath('gv0', 4)
    const bricks = [cluster.brickPath('gv0', 3), fresh].map(path => `${cluster.host}:${path}`)
    await cluster.command('volume', 'replace-brick', 'gv0', ...bricks, 'commit', 'force')
    const { id } = await until('the refill is listed', WAIT_MS, job)
    await cluster.stopGlusterd()
    await cluster.startGlusterd()
    const counted = await until('the files are counted', WAIT_MS, async () => {
      const found = await job()
      return typeof found?.filesLeft === 'number' && found
    })
    const bytes = FILES * bytesOnBrick
    expect(counted).toMatchObject({
      id,
      state: 'running',
      bricks: [bricks[1]],
      bytesLeft: bytes,
      secondsLeft: null,
    })
    expect(await summary()).toMatch(
      /possibly healing: 0\nRefill done: \d files, 0 B\nRefill remaining: 4\d files, \d+.0 KiB\nRefill rate: .*\nRefill time left: unknown\n\n$/,
    )
    expect(await summary('--xml')).toContain(`<bytesLeft>${bytes}</bytesLeft>`)
    expect(JSON.parse(await summary('--json')).bricks[2].refill).toMatchObject({
      id,
      bytesLeft: bytes,
    })
    await until('health has the refill', WAIT_MS, async () =>
      (await cluster.gluster('pool', 'health')).out.includes(`${bricks[1]} is being refilled`),
    )
    await until('the metrics have it', WAIT_MS, async () =>
      new RegExp(`^ashlar_brick_refill_left_bytes.* ${bytes}$`, 'm').test(
        await get(cluster, '/metrics'),
      ),
    )

    await cluster.command('volume', 'heal', 'gv0', 'enable')
    await until('the refill has ended', WAIT_MS, async () => (await job()).state === 'completed')
    expect(await job()).toMatchObject({ id, bytes, filesLeft: 0, bytesLeft: 0 })
    expect(await summary()).not.toContain('Refill')
    expect(existsSync(`${fresh}/.glusterfs/refill.json`)).toBe(false)
    expect(existsSync(`${fresh}/.glusterfs/unlink/.batch`)).toBe(true)
    for (let n = 0; n < FILES; n++) {
      const [old, copy] = [cluster.brickPath('gv0', 3), fresh].map(path => `${path}/d/${n}`)
      expect(readFileSync(copy).equals(readFileSync(old))).toBe(true)
      expect(statSync(copy).mode).toBe(statSync(old).mode)
    }
    expect(
      execFileSync('getfattr', ['-m', 'posix_acl', `${fresh}/d/0`], { encoding: 'utf8' }),
    ).toBe('')
  })

  it('ends although the brick has lost its tally', async () => {
    await using cluster = await Cluster.start()
    const job = () => refillJob(cluster)
    await cluster.volume('gv0', 3, {}, ['replica', '3'])
    await cluster.command('volume', 'heal', 'gv0', 'disable')
    const fresh = cluster.brickPath('gv0', 4)
    const bricks = [cluster.brickPath('gv0', 3), fresh].map(path => `${cluster.host}:${path}`)
    await cluster.command('volume', 'replace-brick', 'gv0', ...bricks, 'commit', 'force')
    await until('the refill is listed', WAIT_MS, job)
    await cluster.command('volume', 'stop', 'gv0')
    rmSync(`${fresh}/.glusterfs/refill.json`)
    await cluster.command('volume', 'start', 'gv0')
    await cluster.command('volume', 'heal', 'gv0', 'enable')
    await until('the refill has ended', WAIT_MS, async () => (await job()).state === 'completed')
    expect(await job()).toMatchObject({ bricks: [bricks[1]], secondsLeft: 0 })
  })
})
