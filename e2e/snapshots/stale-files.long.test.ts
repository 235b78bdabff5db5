/** A snapshot that is taken while heals are pending is judged, read, rebuilt and restored file by file. */

import * as fs from 'node:fs/promises'
import * as sys from '@ashlar/sys'
import { isAlive, programObstacle, skipReason, until, WAIT_MS } from '@ashlar/testkit'
import { describe, expect, test } from 'vitest'
import { obstacle } from '../support/mounted.ts'
import { startSite } from '../support/snapshot-site.ts'

type Site = Awaited<ReturnType<typeof startSite>>

const unfit = obstacle ?? skipReason('loop disks', programObstacle('mkfs.xfs', 'mkfs.btrfs'))
const NO_HEALS = Object.fromEntries(
  ['data', 'metadata', 'entry'].map(kind => [`cluster.${kind}-self-heal`, 'off']),
)

/** Writes files while brick `n` is down, and starts it again. */
async function without(site: Site, n: number, change: (root: string) => Promise<unknown>) {
  await site.kill(n)
  const mount = await site.cluster.mount('gv0')
  await change(mount.path)
  await mount.unmount()
  await site.run('volume start gv0 force')
}

async function write(root: string, files: Record<string, string>) {
  for (const [name, text] of Object.entries(files))
    await fs.writeFile(`${root}/${name}`, text, { flush: true })
}

async function fill(site: Site, shape: string, bricks: number, files: Record<string, string>) {
  await site.cluster.volume(
    'gv0',
    bricks,
    shape.startsWith('replica') ? NO_HEALS : {},
    shape.split(' '),
  )
  await site.run('volume heal gv0 disable')
  // A call on a stale file first waits for the bricks that are gone.
  await site.run('volume set gv0 cluster.absent-brick-timeout 1')
  const mount = await site.cluster.mount('gv0')
  for (const name of Object.keys(files).filter(each => each.includes('/')))
    await fs.mkdir(`${mount.path}/${name.replace(/\/[^/]*$/, '')}`, { recursive: true })
  await write(mount.path, files)
  await mount.unmount()
}

/** Each file's text, or its errno. */
async function read({ cluster }: Site, volume: string, names: readonly string[]) {
  const mount = await cluster.mount(volume)
  const texts: Record<string, string> = {}
  for (const name of names)
    texts[name] = await fs.readFile(`${mount.path}/${name}`, 'utf8').catch(({ code }) => code)
  await mount.unmount()
  return texts
}

/** As a changelog after a change that brick `n` has missed. */
async function blame(root: string, name: string, n: number, counters: readonly number[]) {
  const value = Buffer.alloc(12)
  for (const [at, counter] of counters.entries()) value.writeUInt32BE(counter, 4 * at)
  expect(sys.lsetxattr(`${root}/${name}`, `trusted.afr.gv0-client-${n - 1}`, value)).toBe(0)
  const hex = (sys.lgetxattr(`${root}/${name}`, 'trusted.gfid') as Buffer).toString('hex')
  const gfid = hex.replace(/^(.{8})(.{4})(.{4})(.{4})/, '$1-$2-$3-$4-')
  await fs.writeFile(`${root}/.glusterfs/indices/xattrop/${gfid}`, '')
}

describe.skipIf(unfit !== undefined)('a snapshot with pending heals', { timeout: 300_000 }, () => {
  test.each(['xfs', 'btrfs'] as const)(
    'keeps the fragments of bricks that are stale in other files, on %s',
    async disk => {
      await using site = await startSite(disk)
      const { run, brick } = site
      await fill(site, 'disperse 3', 3, { a: 'old', b: 'old', c: 'old' })
      await without(site, 1, root => write(root, { a: 'new' }))
      await without(site, 2, root => write(root, { b: 'new' }))
      const tree = await site.take('s1')
      const { bricks } = (await site.json('snapshot status s1')).snapshots[0]
      expect(bricks.map(({ stale }) => stale)).toEqual([true, true, undefined])
      expect(await site.attempt(`volume reset-brick gv0 ${brick(1)} start`)).toMatchObject({
        status: 1,
      })
      await run('snapshot activate s1')
      const expected = { a: 'new', b: 'new', c: 'old' }
      const old = await site.cluster.mount('/snaps/s1/gv0')
      await using open = await fs.open(`${old.path}/a`)
      await run('volume heal gv0 enable')
      await site.rebuilt()
      expect(await open.readFile('utf8')).toBe('new')
      await until(
        'the stale tree is freed',
        WAIT_MS,
        async () => (await fs.readdir(`${tree(1)}/../deleted`)).length === 0,
      )
      await run('volume heal gv0 disable')
      await run(`volume replace-brick gv0 ${brick(3)} ${brick(4)} commit force`)
      expect(await read(site, '/snaps/s1/gv0', Object.keys(expected))).toEqual(expected)
    },
  )

  test('serves no stale file and no outdated entry from its last replica', async () => {
    await using site = await startSite()
    const { run, brick, path } = site
    const files = { stale: 'old', same: 'same', 'd/replaced': 'old', 'd/gone/f': 'old' }
    await fill(site, 'replica 3 arbiter 1', 3, files)
    // Only the arbiter can confirm the first brick's changes, and no heal can copy them from there.
    await without(site, 2, async root => {
      await write(root, { stale: 'new', next: 'new' })
      await fs.rename(`${root}/next`, `${root}/d/replaced`)
      await fs.rm(`${root}/d/gone`, { recursive: true })
    })
    await site.kill(1)
    expect((await site.attempt('snapshot create s0 gv0 no-timestamp')).status).toBe(1)
    await run('snapshot create s1 gv0 no-timestamp force')
    await run('snapshot activate s1')
    await run(`volume remove-brick gv0 replica 2 ${brick(3)} force --accept-data-loss`)
    expect(await read(site, '/snaps/s1/gv0', Object.keys(files))).toEqual({
      stale: 'EIO',
      same: 'same',
      'd/replaced': 'EIO',
      'd/gone/f': 'EIO',
    })
    expect(await fs.readFile(`${path(2)}/stale`, 'utf8')).toBe('old')
  })

  test('names a split-brain, which no replica serves alone and a clone keeps', async () => {
    await using site = await startSite()
    const { run, brick, path } = site
    await fill(site, 'replica 3', 3, { split: 'one', same: 'same' })
    await run('volume stop gv0')
    for (const n of [1, 2, 3]) {
      await fs.writeFile(`${path(n)}/split`, `of ${n}`)
      for (const other of [1, 2, 3]) if (other !== n) await blame(path(n), 'split', other, [1])
    }
    await run('volume start gv0')
    expect(await site.attempt('snapshot create s1 gv0 no-timestamp')).toMatchObject({
      status: 1,
      err: expect.stringContaining('/split: no brick has its current state'),
    })
    await run('snapshot clone copy s1')
    await run('snapshot activate s1')
    for (const n of [2, 3])
      await run(
        `volume replace-brick gv0 ${brick(n)} ${brick(n + 3)} commit force --accept-data-loss`,
      )
    expect(await read(site, '/snaps/s1/gv0', ['split', 'same'])).toEqual({
      split: 'EIO',
      same: 'same',
    })
    await run('volume start copy')
    await until('the split-brain is listed', WAIT_MS, async () =>
      (await run('volume heal copy info split-brain')).includes('/split'),
    )
    expect(sys.lgetxattr(`${path(1)}-copy/split`, 'trusted.afr.gv0-client-0')).toEqual(
      Buffer.alloc(12),
    )
  })

  test('of replica 2 is refused on a stale brick, and needs no partner afterwards', async () => {
    await using site = await startSite()
    const { run, attempt, path } = site
    await fill(site, 'replica 2', 2, { f: 'old' })
    await site.kill(2)
    const mount = await site.cluster.mount('gv0')
    await write(mount.path, { f: 'new' })
    await mount.unmount()
    await site.take('s1')
    // Only the stale brick starts again, and the disk of its partner cannot be read.
    await site.kill(1)
    await fs.rename(path(1), `${path(1)}.away`)
    await attempt('volume start gv0 force')
    expect(await attempt('snapshot create s2 gv0 no-timestamp force')).toMatchObject({
      status: 1,
      err: expect.stringContaining('it may be stale, and waits for its partner'),
    })
    await fs.rename(`${path(1)}.away`, path(1))
    await run('volume start gv0 force')
    await run('snapshot activate s1')
    await run('snapshot clone copy s1')
    await run('volume start copy')
    await run('volume stop gv0')
    await run('snapshot restore s1')
    await run('volume start gv0')
    for (const volume of ['/snaps/s1/gv0', 'copy', 'gv0'])
      expect(await read(site, volume, ['f']), volume).toEqual({ f: 'new' })
  })

  test('reaches a new brick while a replica is down', async () => {
    await using site = await startSite()
    const { run, brick } = site
    await fill(site, 'replica 3', 3, { 'd/f': 'data' })
    await run('volume heal gv0 enable')
    const tree = await site.take('s1')
    await run(`volume heal gv0 disable`)
    await run(`volume replace-brick gv0 ${brick(3)} ${brick(4)} commit force`)
    await site.kill(2)
    await write((await site.cluster.mount('gv0')).path, { later: 'waits for the second brick' })
    await run('volume heal gv0 enable')
    await site.rebuilt(tree(4))
    expect(await fs.readFile(`${tree(4)}/d/f`, 'utf8')).toBe('data')
    expect(isAlive(site.cluster.brickPid('gv0', 2) as number)).toBe(false)
  })
})
