// A power failure: all bricks and all clients end at one moment, and each disk lacks what its file system had not
// committed yet, which is not the same on any two.
import { execFile } from 'node:child_process'
import { mkdirSync, renameSync, rmdirSync, rmSync, truncateSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { Cluster, run, signal, succeed, until, WAIT_MS } from '@ashlar/testkit'
import { bootId } from '@ashlar/sys'
import { expect, test } from 'vitest'
import { obstacle } from '../support/mounted.ts'
import { compareCopies, isHealed } from '../support/users.ts'

const BRICKS = [1, 2, 3]
const DISK_BYTES = 96 * 1024 * 1024
/** Names that are changed before the failure: for longer than a file system takes to commit some. */
const NAMES = 3000

/** Names alone: data would be synced every second, and with it the names. */
const WORK = `
const { mkdirSync, renameSync, rmdirSync } = require('node:fs')
for (const place of ['from', 'to']) mkdirSync(place)
for (let i = 0; ; i++) {
  mkdirSync('from/' + i)
  if (i % 2 === 0) renameSync('from/' + i, 'to/' + i)
  if (i % 10 === 0) rmdirSync('to/' + i)
  if (i === ${NAMES}) process.stdout.write('enough')
}`

async function loopObstacle(): Promise<string | undefined> {
  if (obstacle !== undefined) return obstacle
  const { status, err } = await run('losetup', ['--find'])
  return status === 0 ? undefined : `no loop devices: ${err.trim()}`
}

const missing = await loopObstacle()
if (missing !== undefined) process.stderr.write(`no power failure in this test: ${missing}\n`)

test.skipIf(missing !== undefined)(
  'replicas are identical again after a power failure of all servers',
  async () => {
    await using cluster = await Cluster.start()
    const disk = (index: number): string => join(cluster.path, `disk-${index}`)
    const brick = (index: number): string => cluster.brickPath('gv0', index)
    const attach = (index: number): Promise<string> =>
      succeed('mount', ['-o', 'loop', disk(index), brick(index)])
    for (const index of BRICKS) {
      writeFileSync(disk(index), '')
      truncateSync(disk(index), DISK_BYTES)
      await succeed('mkfs.ext4', ['-q', disk(index)])
      mkdirSync(brick(index), { recursive: true })
      await attach(index)
      rmdirSync(join(brick(index), 'lost+found'))
    }
    await cluster.volume('gv0', BRICKS.length, {}, ['replica', '3'])
    const mount = await cluster.mount('gv0')
    const worker = execFile(process.execPath, ['-e', WORK], { cwd: mount.path }, () => undefined)
    let said = ''
    worker.stdout?.on('data', (text: string) => (said += text))
    await until('there was enough work', WAIT_MS, () => said !== '')

    for (const pid of cluster.processes()) signal(pid, 'SIGKILL')
    signal(worker.pid, 'SIGKILL')
    // Bricks sync together, so the disks could be identical. One has just committed its journal.
    await succeed('sync', ['--file-system', brick(1)])
    // What a disk has now is all there is when its machine starts again.
    for (const index of BRICKS)
      await succeed('cp', ['--sparse=always', disk(index), `${disk(index)}.left`])
    await succeed('umount', ['-l', mount.path])
    for (const index of BRICKS) {
      // One that was killed may still be waiting for its disk, which keeps its files open.
      await until(`${brick(index)} is unmounted`, WAIT_MS, async () => {
        return (await run('umount', [brick(index)])).status === 0
      })
      renameSync(`${disk(index)}.left`, disk(index))
      await attach(index)
      // By this the brick would know that the machine has run on.
      rmSync(join(brick(index), '.glusterfs/indices/unsynced-names', bootId()))
    }
    const lacking = await Promise.allSettled(
      [2, 3].map(other => compareCopies(brick(1), brick(other))),
    )
    expect(lacking.some(({ status }) => status === 'rejected')).toBe(true)

    await cluster.startGlusterd()
    await cluster.command('volume', 'start', 'gv0', 'force')
    await until('all is healed', WAIT_MS, async () =>
      isHealed(await cluster.command('volume', 'heal', 'gv0', 'info', 'summary'), BRICKS.length),
    )
    for (const other of [2, 3]) await compareCopies(brick(1), brick(other))
  },
  WAIT_MS + WAIT_MS + 60_000,
)
