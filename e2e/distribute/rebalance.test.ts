/** Growing and shrinking a distributed volume on one server. */

import { readdirSync } from 'node:fs'
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { Cluster, lacksPrograms, longOnly, succeed } from '@ashlar/testkit'
import { afterAll, beforeAll, describe, expect, test } from 'vitest'
import { obstacle } from '../support/mounted.ts'
import { DESCRIBE_TREE, MAKE_TREE } from '../support/rebalance-tree.ts'

async function whileHungWithLock(
  mount: Awaited<ReturnType<Cluster['mount']>>,
  file: string,
  action: () => Promise<void>,
) {
  const locker = `import fcntl, sys; f = open(sys.argv[1], 'r+'); fcntl.lockf(f, fcntl.LOCK_EX)
print(flush=True); sys.stdin.read()`
  const holder = spawn('python3', ['-c', locker, `${mount.path}/${file}`])
  await once(holder.stdout, 'data')
  process.kill(mount.pid!, 'SIGSTOP')
  try {
    await action()
  } finally {
    process.kill(mount.pid!, 'SIGCONT')
    holder.stdin.end()
    await once(holder, 'exit')
  }
}

longOnly(
  describe.skipIf(obstacle !== undefined || lacksPrograms('python3', 'getfattr', 'setfacl')),
)('rebalance and remove-brick', { timeout: 60_000 }, () => {
  let cluster: Cluster
  let mount: string
  let before: string
  const sh = (directory: string, script: string) =>
    succeed('bash', ['-ec', `cd ${directory}\n${script}`])
  const brick = (n: number) => `${cluster.host}:${cluster.brickPath('gv0', n)}`
  const gluster = (line: string) => cluster.gluster(...line.split(' '))
  const job = async (line: string) => JSON.parse((await gluster(`--json --wait ${line}`)).out).job
  const dataFiles = (n: number) =>
    sh(cluster.brickPath('gv0', n), 'find . -name .glusterfs -prune -o ! -type d -print | sort')

  beforeAll(async () => {
    cluster = await Cluster.start()
    await cluster.volume('gv0', 2, { 'cluster.min-free-disk': '1%' })
    mount = (await cluster.mount('gv0', { words: ['--acl'] })).path
    await sh(mount, MAKE_TREE)
    before = await sh(mount, DESCRIBE_TREE)
  })
  afterAll(() => cluster?.[Symbol.asyncDispose]())

  test('moves only misplaced files, and a client that stays in a directory finds them', async () => {
    await cluster.command('volume', 'add-brick', 'gv0', brick(3), 'force')
    const grown = await job('volume rebalance gv0 start')
    expect(grown).toMatchObject({ state: 'completed', failures: 0, filesLeft: 0 })
    expect(grown.files).toBeGreaterThan(10)
    expect(grown.problems.filter(({ reason }) => reason !== 'it has hard links')).toEqual([])
    expect(await dataFiles(3)).not.toBe('')
    expect(await sh(mount, DESCRIBE_TREE)).toBe(before)
    expect(await job('volume rebalance gv0 start')).toMatchObject({
      state: 'completed',
      files: 0,
    })
    const status = await gluster('volume rebalance gv0 status')
    expect(status.out).toMatch(/localhost +0 +0Bytes +\d+ +0 +\d+ +completed +0:00:\d\d\n/)
    expect((await gluster('volume status gv0 tasks')).out).toMatch(/Task +: Rebalance/)
  })

  longOnly(test)(
    'does not commit a drain that has left a hung client’s locked file, and names it',
    async () => {
      const name = readdirSync(cluster.brickPath('gv0', 1) + '/b').find(n => n.startsWith('large'))
      const drain = `volume remove-brick gv0 ${brick(1)}`
      await whileHungWithLock(await cluster.mount('gv0'), `b/${name}`, async () => {
        const started = await gluster(`--wait ${drain} start`)
        expect(started.err).toBe(`skipped: "/b/${name}": a client has not moved its POSIX lock\n`)
        expect(started.status).toBe(1)
        const refused = await gluster(`${drain} commit`)
        expect(refused.err).toContain(`still on the bricks:\n  "/b/${name}"\n`)
      })
      expect(await job(`${drain} start`)).toMatchObject({
        state: 'completed',
        files: 1,
        skipped: 0,
      })
      expect(await dataFiles(1)).toBe('')
      expect((await gluster(`${drain} commit`)).out).toMatch(/^volume remove-brick commit: success/)
      const fresh = await cluster.mount('gv0', { words: ['--acl'] })
      expect(await sh(fresh.path, DESCRIBE_TREE)).toBe(before)
    },
  )

  test('does not commit a drain whose skipped file has since been deleted, but is open', async () => {
    await cluster.volume('gv1', 2, { 'cluster.min-free-disk': '1%' })
    const [hung, other] = [await cluster.mount('gv1'), await cluster.mount('gv1')]
    await sh(other.path, 'echo data > f')
    const path = [1, 2]
      .map(n => cluster.brickPath('gv1', n))
      .find(each => readdirSync(each).includes('f'))
    const drain = `volume remove-brick gv1 ${cluster.host}:${path}`
    await whileHungWithLock(hung, 'f', async () => {
      expect(await job(`${drain} start`)).toMatchObject({ skipped: 1 })
      await sh(other.path, 'rm f')
      expect((await gluster(`${drain} commit`)).err).toMatch(/<gfid:.*> \(deleted, but open\)/)
    })
  })

  test('refuses to drain onto bricks without room', async () => {
    await cluster.command('volume', 'set', 'gv0', 'cluster.min-free-disk', '100%')
    expect((await gluster(`volume remove-brick gv0 ${brick(2)} start`)).err).toMatch(
      /The remaining bricks lack the room: \d+ MiB must move, and 0 MiB are free/,
    )
  })
})
