/** Snapshots are rebuilt on new disks, scrubbed and repaired. */

import * as fs from 'node:fs/promises'
import * as sys from '@ashlar/sys'
import { programObstacle, SeededRandom, signal, skipReason, until, WAIT_MS } from '@ashlar/testkit'
import { describe, expect, test } from 'vitest'
import { obstacle } from '../support/mounted.ts'
import { MiB, startSite } from '../support/snapshot-site.ts'

const unfit = obstacle ?? skipReason('loop disks', programObstacle('mkfs.xfs', 'mkfs.btrfs'))
const LARGE = Buffer.from(new SeededRandom(1, 'large').bytes(3 * MiB + 123))
const oddName = (directory: string) =>
  Buffer.concat([Buffer.from(`${directory}/`), Buffer.of(0xff, 0xe9)])

async function overwrite(path: string, text: string, offset = 0) {
  await using file = await fs.open(path, 'r+')
  await file.write(text, offset)
  await file.sync()
}

async function fill(root: string) {
  await fs.mkdir(`${root}/d/e`, { recursive: true, mode: 0o750 })
  for (const name of ['rested', 'changed']) {
    await fs.writeFile(`${root}/d/${name}`, LARGE)
    await fs.utimes(`${root}/d/${name}`, 1000, 1000)
  }
  // More than one page of a listing.
  for (let n = 0; n < 130; n++) await fs.writeFile(`${root}/d/e/${n}`, `${n}`)
  await fs.writeFile(oddName(root), 'odd')
  await fs.writeFile(`${root}/sparse`, '')
  await overwrite(`${root}/sparse`, 'end', 9 * MiB)
  await fs.link(`${root}/d/e/0`, `${root}/link`)
  await fs.symlink('d/e/1', `${root}/symlink`)
  await fs.chown(`${root}/link`, 7, 8)
}

async function expectFilled(root: string) {
  for (const name of ['rested', 'changed'])
    expect((await fs.readFile(`${root}/d/${name}`)).equals(LARGE), name).toBe(true)
  expect(await fs.readdir(`${root}/d/e`)).toHaveLength(130)
  expect(await fs.readFile(oddName(root), 'utf8')).toBe('odd')
  expect(await fs.readFile(`${root}/symlink`, 'utf8')).toBe('1')
  expect(
    (await fs.readFile(`${root}/sparse`)).equals(
      Buffer.concat([Buffer.alloc(9 * MiB), Buffer.from('end')]),
    ),
  ).toBe(true)
  expect(await fs.stat(`${root}/link`)).toMatchObject({ nlink: 2, uid: 7, gid: 8 })
  expect(await fs.stat(`${root}/d/rested`)).toMatchObject({ mtimeMs: 1_000_000 })
  expect((await fs.stat(`${root}/d`)).mode & 0o777).toBe(0o750)
}

/** A volume with signed files. */
async function signedVolume(
  { cluster, run, path }: Awaited<ReturnType<typeof startSite>>,
  shape: string,
) {
  await cluster.volume('gv0', 3, { 'features.uss': 'on' }, shape.split(' '))
  await run('volume bitrot gv0 enable')
  await run('volume bitrot gv0 signing-time 1')
  const mount = await cluster.mount('gv0')
  const names = ['f1', 'f2', 'f3', 'deleted', 'lost']
  for (const name of names) await fs.writeFile(`${mount.path}/${name}`, LARGE)
  await mount.unmount()
  await until('the files are signed', WAIT_MS, () =>
    [1, 2, 3].every(n =>
      names.every(
        name =>
          typeof sys.lgetxattr(`${path(n)}/${name}`, 'trusted.bit-rot.signature') !== 'number',
      ),
    ),
  )
}

describe.skipIf(unfit !== undefined)('snapshots', { timeout: 400_000 }, () => {
  test.each([
    ['replica 3', 'btrfs'],
    ['replica 3 arbiter 1', 'ext4'],
    ['disperse 3', 'xfs'],
  ] as const)('outlive all disks of %s on %s', async (shape, disk) => {
    await using site = await startSite(disk)
    const { cluster, run, brick, path } = site
    await cluster.volume('gv0', 3, {}, shape.split(' '))
    const live = await cluster.mount('gv0')
    await fill(live.path)
    const first = await site.take('s1')
    // Its size and mtime do not show the change.
    await overwrite(`${live.path}/d/changed`, 'later', MiB)
    await fs.utimes(`${live.path}/d/changed`, 1000, 1000)
    await fs.rm(`${live.path}/d/e`, { recursive: true })
    const second = await site.take('s2')
    await live.unmount()
    await run('snapshot activate s1')
    for (const n of [1, 3]) {
      await run(`volume reset-brick gv0 ${brick(n)} start`)
      await fs.rm(path(n), { recursive: true })
      await run(`volume reset-brick gv0 ${brick(n)} ${brick(n)} commit force`)
      await site.rebuilt(first(n), second(n))
    }
    await run(`volume replace-brick gv0 ${brick(2)} ${brick(4)} commit force`)
    await site.rebuilt(first(4), second(4))
    await until('all its bricks are served', WAIT_MS, async () =>
      (await site.json('snapshot status s1')).snapshots[0].bricks.every(each => each.running),
    )
    await expectFilled((await cluster.mount('/snaps/s1/gv0')).path)
    expect((await fs.stat(`${first(4)}/sparse`)).blocks).toBeLessThan(256)
    if (disk === 'ext4') expect((await fs.stat(`${first(3)}/d/rested`)).size).toBe(0)
    else {
      for (const file of [`${first(4)}/d/changed`, `${path(4)}/d/rested`]) {
        await using handle = await fs.open(file)
        expect(sys.unsharedShare(handle.fd), file).toBeLessThan(0.1)
      }
    }
    expect(await site.jobs()).toContainEqual(
      expect.objectContaining({ kind: 'snapshot-heal', state: 'completed' }),
    )
    await run('volume stop gv0')
    await run('snapshot restore s1')
    await run('volume start gv0')
    await expectFilled((await cluster.mount('gv0')).path)
    await run('--wait volume check gv0')
  })

  test.each([
    ['replica', 2],
    ['disperse', 3],
  ])(
    'keep their last copy on %s %i, and health shows the lost redundancy',
    async (kind, bricks) => {
      await using site = await startSite()
      const { cluster, run, attempt, brick } = site
      await cluster.volume('gv0', bricks, {}, [kind, `${bricks}`])
      const tree = await site.take('s1')
      await run('volume heal gv0 disable')
      await run(`volume replace-brick gv0 ${brick(1)} ${brick(5)} commit force`)
      await site.reports(/SNAPSHOT_DEGRADED .*s1. Self-heal is disabled/)
      for (const words of [
        `reset-brick gv0 ${brick(2)} start`,
        `replace-brick gv0 ${brick(2)} ${brick(4)} commit force`,
      ])
        expect(await attempt(`volume ${words}`)).toMatchObject({
          status: 1,
          err: expect.stringContaining('would lose files without'),
        })
      // A busy file must not pass for a pending heal, which the rebuild would wait for.
      await using busy = await fs.open(`${(await cluster.mount('gv0')).path}/busy`, 'w')
      await run('volume heal gv0 enable')
      await until('it is rebuilt beside a writer', WAIT_MS, () =>
        busy.write('data').then(() => fs.stat(tree(5))),
      )
      await site.rebuilt(tree(5))
      await run(`volume reset-brick gv0 ${brick(2)} start`)
    },
  )

  /** Takes s1 of a dispersed volume while `busy` and `torn` have undo records. */
  async function cutDuringWrites(site: Awaited<ReturnType<typeof startSite>>) {
    const { cluster, run } = site
    const options = { 'disperse.eager-lock-timeout': '60', 'performance.write-behind': 'off' }
    await cluster.volume('gv0', 3, options, ['disperse', '3'])
    const live = await cluster.mount('gv0')
    const data = LARGE.subarray(0, 8192)
    await run('volume heal gv0 disable')
    const files = await Promise.all(
      ['busy', 'torn'].map(name => fs.open(`${live.path}/${name}`, 'w')),
    )
    for (const file of files) {
      await file.write(LARGE, 100, data.length, 0)
      await file.sync()
      await file.write(data, 0, data.length, 0)
    }
    await files[1].write(data, 0, data.length, 0)
    // The cut would wait for a running client to end its undo logs.
    signal(live.pid as number, 'SIGKILL')
    await Promise.allSettled(files.map(file => file.close()))
    const tree = await site.take('s1')
    await run('volume heal gv0 enable')
    await fs.access(`${tree(1)}/.glusterfs/unlink/undo-log`)
    return { tree, data }
  }

  test('of files that were being written on disperse survive the loss of each disk in turn', async () => {
    await using site = await startSite()
    const { cluster, run, brick } = site
    const { tree, data } = await cutDuringWrites(site)
    const fragment = await fs.readFile(`${tree(3)}/busy`)
    await overwrite(`${tree(1)}/torn`, 'a part of the logged write is missing')
    const expectFiles = async (volume: string) => {
      const mount = await cluster.mount(volume)
      for (const name of ['busy', 'torn'])
        expect((await fs.readFile(`${mount.path}/${name}`)).equals(data), name).toBe(true)
      await mount.unmount()
    }
    for (const [index, lost] of [3, 2, 1].entries()) {
      await run(`volume replace-brick gv0 ${brick(lost)} ${brick(4 + index)} commit force`)
      await site.rebuilt(tree(4 + index))
      await run('snapshot activate s1')
      await expectFiles('/snaps/s1/gv0')
      await run('snapshot deactivate s1')
    }
    expect(await fs.readFile(`${tree(4)}/busy`)).toEqual(fragment)
    expect(await site.health()).not.toContain('SNAPSHOT_')
    await run('volume stop gv0')
    await run('snapshot restore s1')
    await run('volume start gv0')
    await expectFiles('gv0')
  })

  test('leave out a file that was being written on disperse, if too few undo logs describe that', async () => {
    await using site = await startSite()
    const { cluster, run, brick } = site
    const { tree, data } = await cutDuringWrites(site)
    await fs.rm(`${tree(1)}/.glusterfs/unlink/undo-log`)
    await run(`volume replace-brick gv0 ${brick(3)} ${brick(4)} commit force`)
    await site.rebuilt(tree(4))
    await site.reports(/SNAPSHOT_INCOMPLETE .*\/(busy|torn): a write/)
    await run('volume stop gv0')
    await run('snapshot restore s1 force')
    await run('volume start gv0')
    expect(await fs.readFile(`${(await cluster.mount('gv0')).path}/busy`)).toEqual(data)
  })

  test('rebuild a disperse brick that was not healed at the cut', async () => {
    await using site = await startSite()
    const { cluster, run, brick } = site
    await cluster.volume('gv0', 3, {}, ['disperse', '3'])
    await run('volume heal gv0 disable')
    const live = await cluster.mount('gv0')
    await fs.writeFile(`${live.path}/changed`, 'old')
    await site.kill(2)
    for (const name of ['changed', 'new'])
      await fs.writeFile(`${live.path}/${name}`, LARGE, { flush: true })
    await live.unmount()
    await run('volume start gv0 force')
    const tree = await site.take('s1')
    await site.reports(/SNAPSHOT_DEGRADED .*-2 lacks .*s1/)
    await run('volume heal gv0 enable')
    await site.rebuilt(`${tree(2)}/new`)
    await run(`volume replace-brick gv0 ${brick(1)} ${brick(4)} commit force`)
    await run('snapshot activate s1')
    const old = await cluster.mount('/snaps/s1/gv0')
    for (const name of ['changed', 'new'])
      expect((await fs.readFile(`${old.path}/${name}`)).equals(LARGE), name).toBe(true)
  })

  test('reach a brick that was down at the cut, which the arbiter then accepts as a source', async () => {
    await using site = await startSite()
    const { cluster, run, brick } = site
    await cluster.volume('gv0', 3, {}, 'replica 3 arbiter 1'.split(' '))
    await site.kill(2)
    await fs.writeFile(`${(await cluster.mount('gv0')).path}/f`, 'missed')
    const tree = await site.take('s1')
    await run('volume start gv0 force')
    await site.rebuilt(tree(2))
    await run(`volume replace-brick gv0 ${brick(1)} ${brick(4)} commit force`)
    await site.rebuilt(tree(4))
    expect(await fs.readFile(`${tree(4)}/f`, 'utf8')).toBe('missed')
  })

  test.each(['replica 3', 'disperse 3'])(
    'with rot on %s are scrubbed and repaired',
    async shape => {
      await using site = await startSite('xfs')
      const { cluster, run, path } = site
      await signedVolume(site, shape)
      const intact = await Promise.all([1, 2, 3].map(n => fs.readFile(`${path(n)}/f1`)))
      for (const n of [1, 2, 3]) await overwrite(`${path(n)}/f${n}`, 'ROT')
      const [first, second] = [await site.take('s1'), await site.take('s2')]
      await run('snapshot activate s1')
      const mount = await cluster.mount('gv0')
      await fs.rm(`${mount.path}/deleted`)
      await overwrite(`${first(1)}/deleted`, 'ROT', MiB)
      for (const n of [1, 2, 3]) await overwrite(`${first(n)}/lost`, `ROT ${n}`)
      await run('volume bitrot gv0 scrub ondemand')
      for (const n of [1, 2, 3]) {
        for (const file of [`${first(n)}/f${n}`, `${second(n)}/f${n}`, `${first(n)}/deleted`])
          await until(`${file} is repaired`, WAIT_MS, async () =>
            (await fs.readFile(file)).equals(intact[n - 1]),
          )
        await site.reports(new RegExp(`SNAPSHOT_DAMAGED .*-${n} has 1 damaged .*/lost`))
      }
      for (const name of ['f1', 'f2', 'f3', 'deleted'])
        expect((await fs.readFile(`${mount.path}/.snaps/s1/${name}`)).equals(LARGE)).toBe(true)
      await expect(fs.readFile(`${mount.path}/.snaps/s1/lost`)).rejects.toMatchObject({
        code: 'EIO',
      })
      await mount.unmount()
      await run('volume stop gv0')
      expect(await site.attempt('snapshot restore s1')).toMatchObject({
        status: 1,
        err: expect.stringMatching(/s1 is damaged. \/lost: .*Use force/),
      })
      await run('snapshot restore s1 force')
    },
  )

  test('with rot that no scrub has found are rebuilt only from intact files', async () => {
    await using site = await startSite()
    const { run, brick } = site
    await signedVolume(site, 'replica 3')
    const tree = await site.take('s1')
    for (const n of [1, 2])
      for (const name of [`f${n}`, 'lost']) await overwrite(`${tree(n)}/${name}`, 'ROT')
    await run(`volume replace-brick gv0 ${brick(3)} ${brick(4)} commit force`)
    await site.reports(/SNAPSHOT_DEGRADED .*\/lost: it does not match its signature/)
    expect((await fs.readFile(`${tree(4)}/f1`)).equals(LARGE)).toBe(true)
    expect((await fs.stat(`${tree(4)}/lost`)).size).toBe(0)
    await fs.writeFile(`${tree(2)}/lost`, LARGE)
    await run('volume start gv0 force')
    await site.rebuilt(tree(4))
    for (const name of ['f1', 'f2', 'lost'])
      expect((await fs.readFile(`${tree(4)}/${name}`)).equals(LARGE)).toBe(true)
  })
})
