/** Volumes over three servers grow and shrink under two clients, also while their processes are killed. */

import { existsSync, readFileSync, writeFileSync } from 'node:fs'
import type { JobView } from '@ashlar/contract'
import { poolSkipReason, sampled, TestPool, type TestServer, until } from '@ashlar/testkit'
import { afterAll, beforeAll, describe, expect, test } from 'vitest'
import { obstacle } from '../../interop/servers.ts'
import { DESCRIBE_TREE, MAKE_TREE } from '../support/rebalance-tree.ts'

const WAIT_MS_MAX = 300_000
const LISTING = `find . -type f -printf '%p %m %s\\n' | sort; find . -type f | sort | xargs md5sum`

describe.skipIf((obstacle ?? poolSkipReason()) !== undefined)(
  'a pool',
  { timeout: 900_000 },
  () => {
    let pool: TestPool
    let servers: TestServer[]
    let first: TestServer
    let ours: TestServer
    let theirs: TestServer
    beforeAll(async () => {
      pool = await TestPool.create()
      servers = await pool.form(3)
      ;[first, ours, theirs] = [pool.server(1), pool.server(8), pool.server(9)]
      theirs.software = 'glusterfs'
      await Promise.all([ours.powerOn(), theirs.powerOn(), first.settled(3, 3)])
    }, 180_000)
    afterAll(() => pool?.[Symbol.asyncDispose]())

    /** The bricks of subvolume `set`, on consecutive servers. */
    const bricks = (volume: string, width: number, set: number) =>
      Array.from(
        { length: width },
        (_, n) => `server${((set + n) % 3) + 1}:/data/${volume}-${set}-${n}`,
      )

    async function mount(client: TestServer, volume: string, name: string) {
      const path = `/mnt/${volume}-${name}`
      await client.sh(`mkdir -p ${path}; glusterfs --acl -s server1 --volfile-id ${volume} ${path}`)
      return path
    }

    async function startChurn(client: TestServer, volume: string, name: string) {
      const path = await mount(client, volume, name)
      const twin = `/data/${volume}-${name}`
      const done = client.machine.script(
        `node e2e/support/twin-writer.mjs ${path}/${name} ${twin} ${twin}.stop`,
        {
          timeoutMs: 900_000,
        },
      )
      done.catch(() => undefined)
      await until('the client has its files', WAIT_MS_MAX, () =>
        existsSync(`${client.disk}${twin}.ready`),
      )
      return async (checker: string) => {
        writeFileSync(`${client.disk}${twin}.stop`, '')
        const errors = await done
        await client.sh(`umount ${path}`)
        expect(await ours.sh(`cd ${checker}/${name}; ${LISTING}`)).toBe(
          await client.sh(`cd ${twin}; ${LISTING}`),
        )
        return errors
      }
    }

    /** Creates a volume of two subvolumes with a tree on it. Returns the check of all its files. */
    async function startVolume(volume: string, shape: string, width: number, second: TestServer) {
      const sets = [0, 1].flatMap(set => bricks(volume, width, set))
      await first.gluster(`volume create ${volume} ${shape} ${sets.join(' ')} force`)
      await first.gluster(`volume set ${volume} cluster.min-free-disk 1%`)
      await first.gluster(`volume start ${volume}`)
      const path = await mount(ours, volume, 'tree')
      const tree = await ours.sh(
        `mkdir ${path}/tree; cd ${path}/tree\n${MAKE_TREE}\n${DESCRIBE_TREE}`,
      )
      await ours.sh(`umount ${path}`)
      const stops = await Promise.all([
        startChurn(ours, volume, 'one'),
        startChurn(second, volume, 'two'),
      ])
      return async () => {
        const checker = await mount(ours, volume, 'check')
        const errors = await Promise.all(stops.map(stop => stop(checker)))
        expect(await ours.sh(`cd ${checker}/tree\n${DESCRIBE_TREE}`)).toBe(tree)
        await ours.sh(`umount ${checker}`)
        return errors
      }
    }

    const jobOf = async (volume: string) =>
      (await first.get<JobView[]>('/jobs')).find(job => job.volume === volume) as JobView

    async function ended(volume: string) {
      await until(
        'the job ends',
        WAIT_MS_MAX,
        async () => (await jobOf(volume)).state !== 'running',
      )
      const job = await jobOf(volume)
      expect(job.problems.filter(({ reason }) => reason !== 'it has hard links')).toEqual([])
      expect(job.state).toBe('completed')
      return job
    }

    async function drain(volume: string, set: string[], during = () => Promise.resolve()) {
      await first.gluster(`volume remove-brick ${volume} ${set.join(' ')} start`)
      await during()
      expect((await ended(volume)).files).toBeGreaterThan(20)
      await first.gluster(`volume remove-brick ${volume} ${set.join(' ')} commit`)
    }

    test.for(
      sampled(['dispersed'], [
        ['distributed', '', 1],
        ['replicated', 'replica 3', 3],
        ['dispersed', 'disperse 3 redundancy 1', 3],
        ['striped', 'stripe 2', 2],
      ] as const),
    )('grows and shrinks a %s volume', async ([volume, shape, width]) => {
      const check = await startVolume(volume, shape, width, volume === 'striped' ? ours : theirs)
      await first.gluster(`volume add-brick ${volume} ${bricks(volume, width, 2).join(' ')} force`)
      await first.gluster(`volume rebalance ${volume} start force`)
      expect((await ended(volume)).files).toBeGreaterThan(20)
      await drain(volume, bricks(volume, width, 0))
      const [errorsOfOurs, errorsOfSecond] = await check()
      await first.gluster(`volume stop ${volume}`)
      expect(errorsOfOurs).toBe('')
      // GlusterFS's client fails some operations on files that move (docs/moving-from-glusterfs.md).
      if (volume === 'striped') expect(errorsOfSecond).toBe('')
      else process.stderr.write(`${volume}, GlusterFS's client: ${errorsOfSecond || 'no errors\n'}`)
    })

    test('finishes when its processes are killed during migrations', async () => {
      const volume = 'killed'
      const check = await startVolume(volume, 'replica 3', 3, theirs)
      await first.gluster(`volume set ${volume} cluster.rebal-throttle lazy`)
      const afterProgress = async () => {
        const before = (await jobOf(volume)).files
        await until('a file moves', WAIT_MS_MAX, async () => {
          const { files, state } = await jobOf(volume)
          if (state !== 'running') expect.fail('the job has ended before the last fault')
          return files > before
        })
      }
      const killBrick = async (brick: string) => {
        const [host, path] = brick.split(':') as [string, string]
        const server = servers.find(({ name }) => name === host) as TestServer
        await afterProgress()
        await server.sh(
          `kill -9 $(cat /run/gluster/vols/${volume}/${host}${path.replaceAll('/', '-')}.pid)`,
        )
        await afterProgress()
        await first.gluster(`volume start ${volume} force`)
      }
      const killRebalance = async () => {
        await afterProgress()
        const kill = `kill -9 $(cat /run/gluster/rebalance/${volume}.pid) || true`
        await Promise.all(servers.map(server => server.sh(kill)))
      }
      // Enough files for all the faults.
      const filler = await mount(ours, volume, 'filler')
      await ours.sh(
        `mkdir ${filler}/more; cd ${filler}/more; for i in $(seq 900); do echo $i > $i; done`,
      )
      await first.gluster(`volume add-brick ${volume} ${bricks(volume, 3, 2).join(' ')} force`)
      await drain(volume, bricks(volume, 3, 0), async () => {
        await killRebalance()
        await killBrick(bricks(volume, 3, 0)[0] as string)
        await killBrick(bricks(volume, 3, 2)[1] as string)
        await killRebalance()
        await afterProgress()
        await servers[1]?.stopGlusterd('KILL')
        await servers[1]?.startGlusterd()
        await ended(volume)
        await first.healed(volume)
      })
      const [errorsOfOurs] = await check()
      expect(errorsOfOurs).toBe('')
      const numbers = await ours.sh(`cd ${filler}/more; for i in $(ls | sort -n); do cat $i; done`)
      expect(numbers).toBe(Array.from({ length: 900 }, (_, n) => `${n + 1}\n`).join(''))
      const marked = `find /data/${volume}-* -name .glusterfs -prune -o -type f -perm -3000 -print`
      for (const server of servers) expect(await server.sh(marked)).toBe('')
      await ours.sh(`umount ${filler}`)
      await first.gluster(`volume stop ${volume}`)
    })

    test('waits while the only current replica may be down, and outlives a lost server', async () => {
      const volume = 'stale'
      await first.gluster(`volume create ${volume} replica 2 server{1,2}:/data/${volume}-0 force`)
      await first.gluster(`volume start ${volume}`)
      const path = await mount(ours, volume, 'one')
      const before = await ours.sh(
        `cd ${path}; for i in $(seq 20); do echo $i > $i; done; ${LISTING}`,
      )
      await first.gluster(`volume add-brick ${volume} server{2,3}:/data/${volume}-1 force`)
      await first.sh(`kill -9 $(cat /run/gluster/vols/${volume}/server1-*.pid)`)
      await first.gluster(`volume rebalance ${volume} start force`)
      await until('the job waits', WAIT_MS_MAX, async () =>
        /only current data/.test((await jobOf(volume)).reason ?? ''),
      )
      expect((await jobOf(volume)).files).toBe(0)
      await first.gluster(`volume start ${volume} force`)
      expect((await ended(volume)).files).toBeGreaterThan(0)
      expect(await ours.sh(`cd ${path}; ${LISTING}; cd /; umount ${path}`)).toBe(before)

      await pool.server(3).stopGlusterd()
      await until(
        'server3 is missed',
        WAIT_MS_MAX,
        async () => (await jobOf(volume)).warnings?.length === 1,
      )
      await first.gluster(`volume stop ${volume}`)
      await pool.server(3).startGlusterd()
      await first.settled(3, 3)
    })

    test('does not commit a drain whose directories could not be created', async () => {
      const volume = 'inodes'
      await first.gluster(`volume create ${volume} server1:/data/${volume}-0 force`)
      await first.gluster(`volume set ${volume} cluster.min-free-disk 0% storage.reserve 0`)
      await first.gluster(`volume start ${volume}`)
      const path = await mount(ours, volume, 'one')
      await ours.sh(`mkdir ${path}/d{1..12}; umount ${path}`)
      await first.sh(`mkdir /data/${volume}-1; mount -t tmpfs tmpfs /data/${volume}-1`)
      await first.gluster(`volume stop ${volume}`)
      const added = await first.attempt(
        `volume add-brick ${volume} server1:/data/${volume}-1 force`,
      )
      expect(added.err).toContain('The new bricks lack directories: the volume is stopped.')
      await first.gluster(`volume start ${volume}`)
      await first.sh(
        `mount -o remount,nr_inodes=$(df --output=iused /data/${volume}-1 | tail -1 | xargs) /data/${volume}-1`,
      )
      const drain = `volume remove-brick ${volume} server1:/data/${volume}-0`
      const waited = await first.attempt(`--wait ${drain} start`, { timeoutMs: WAIT_MS_MAX })
      expect(waited.status).toBe(1)
      expect((await first.attempt(`${drain} commit`)).err).toMatch(/failed to move:\n  "\/d/)
      await first.gluster(`volume stop ${volume}`)
    })

    test('skips files when the destination fills up, and resumes after a stop', async () => {
      const volume = 'full'
      const sets = [0, 1, 2].map(set => bricks(volume, 2, set))
      const small = sets[2]?.map(brick => brick.split(':') as [string, string]) ?? []
      const onSmall = (script: (path: string) => string) =>
        Promise.all(small.map(([host, path]) => pool.server(Number(host.at(-1))).sh(script(path))))
      await onSmall(path => `mkdir ${path}; mount -t tmpfs -o size=12m tmpfs ${path}`)
      await first.gluster(
        `volume create ${volume} replica 2 ${sets.slice(0, 2).flat().join(' ')} force`,
      )
      await first.gluster(
        `volume set ${volume} cluster.min-free-disk 0% cluster.weighted-rebalance off storage.reserve 0`,
      )
      await first.gluster(`volume start ${volume}`)
      const path = await mount(ours, volume, 'one')
      const before = await ours.sh(`cd ${path}; for i in $(seq 60); do
      head -c 2000000 /dev/urandom > $i; done; ${LISTING}`)
      await first.gluster(`volume add-brick ${volume} ${sets[2]?.join(' ')} force`)
      await first.gluster(`--wait volume rebalance ${volume} start force`)
      const { skipped, failures, problems } = await jobOf(volume)
      expect(skipped).toBeGreaterThan(0)
      expect(failures).toBe(0)
      for (const { reason } of problems) expect(reason).toMatch(/^the destination is full/)
      expect(await ours.sh(`cd ${path}; ${LISTING}`)).toBe(before)

      await onSmall(each => `mount -o remount,size=200m ${each}`)
      await first.gluster(`volume set ${volume} cluster.rebal-throttle lazy`)
      await first.gluster(`volume rebalance ${volume} start force`)
      await first.gluster(`volume rebalance ${volume} stop`)
      const state = () => readFileSync(`${first.disk}/state/jobs/${volume}.job`, 'utf8')
      const { commitHash } = JSON.parse(state()).job
      expect((await jobOf(volume)).state).toBe('stopped')
      await first.gluster(`volume rebalance ${volume} start force`)
      expect(JSON.parse(state()).job.commitHash).toBe(commitHash)
      expect(await ended(volume)).toMatchObject({ files: skipped, skipped: 0 })
      expect(await ours.sh(`cd ${path}; ${LISTING}`)).toBe(before)
    })
  },
)
