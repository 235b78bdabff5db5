/** Rebalances and drains on several servers: what they move and cost, and how they survive their planner. */

import { Errno, SpecialPid } from '@ashlar/core'
import { changed, rebalanceVolfile } from '@ashlar/glusterd/volumes'
import { controlOf } from '@ashlar/host'
import { newSubvolumesOf, rebalancerOf } from '@ashlar/xlators'
import { expect, it } from 'vitest'
import { good } from '../../../test-volume.ts'
import { DirectedVolume } from '../../directed.ts'
import { sharesOfServers } from '../../migration-job.ts'
import { makePlan } from '../../plan.ts'
import { holdsData, treeOf } from '../../stored.ts'

const COMMIT_HASH = 7
const many = (length, value = n => n) => Array.from({ length }, (_, n) => value(n))
const sum = values => values.reduce((a, b) => a + b, 0)
/** Three directories, with three subdirectories each. */
const TREE = many(3).flatMap(a => [`/d${a}`, ...many(3, b => `/d${a}/e${b}`)])

async function start(
  sets,
  directories,
  filesInEach,
  { nameOf = (d, n) => `f${d}-${n}`, shape = 'distribute' } = {},
) {
  const plan = { ...makePlan(1, { shape }), sets, clients: 1 }
  const volumeOptions = { ...plan.volumeOptions, 'diagnostics.count-fop-hits': 'on' }
  const rig = await DirectedVolume.start({ ...plan, volumeOptions })
  const { cluster } = rig
  const { volume } = rig.client(0)
  const paths = directories.flatMap((path, d) => many(filesInEach, n => `${path}/${nameOf(d, n)}`))
  for (const path of directories) good(await rig.finish(volume.mkdir(path)))
  for (const path of paths) good(await rig.finish(volume.mknod(path)))
  const daemon = async () => {
    const started = await cluster.addDaemon(
      'rebalance',
      rebalanceVolfile(cluster.definition),
      SpecialPid.DEFRAG,
    )
    await rig.pass(200)
    return started
  }
  const ranges = path =>
    cluster.bricks.map(brick => treeOf(brick).get(path).xattrs.get('trusted.glusterfs.dht'))
  const held = () =>
    cluster.bricks.map(brick => [...treeOf(brick).values()].filter(holdsData).length)

  return {
    rig,
    paths,
    ranges,
    held,
    async addSet() {
      await rig.addSubvolume([rig.client(0)])
      await rig.finish(newSubvolumesOf((await daemon()).process.graph, sets).createAll(60_000))
    },
    decommission(set) {
      const bricks = cluster.definition.bricks.map((brick, n) => ({
        ...brick,
        decommissioned: n === set,
      }))
      cluster.publish(changed(cluster.definition, { bricks }))
    },
    /** Starts a server's process. */
    async run(job, checkpoint?) {
      const host = await daemon()
      const rebalancer = rebalancerOf(host.process.graph, job, checkpoint)
      return { host, rebalancer, ended: rebalancer.run() }
    },
    /** Returns the number of files that each has moved. */
    async finish(servers) {
      await rig.finish(Promise.all(servers.map(({ ended }) => ended)))
      for (const { rebalancer } of servers)
        expect(rebalancer.progress).toMatchObject({ state: 'completed', problems: [] })
      return servers.map(({ rebalancer }) => rebalancer.progress.files)
    },
    /** A new client looks up each name without a listing. */
    async expectAllFiles() {
      const reader = await cluster.addClient()
      await rig.pass(200)
      for (const path of paths) good(await rig.finish(reader.volume.lookup(path)))
      expect(sum(held())).toBe(paths.length)
    },
    expectSettled() {
      const hashes = directories.flatMap(ranges).map(range => range.readUInt32BE())
      expect(new Set(hashes)).toEqual(new Set([COMMIT_HASH]))
    },
  }
}

function jobsOf(subvolumes, servers, kind = 'rebalance', parts = 1) {
  const all = sharesOfServers(subvolumes, servers, parts)
  return all.map((shares, position) => ({
    kind,
    force: true,
    commitHash: COMMIT_HASH,
    shares,
    team: { shares: all, position },
  }))
}

async function runAll(site, jobs) {
  const servers = []
  for (const job of jobs) servers.push(await site.run(job))
  return servers
}

/** The fops on all bricks since the last call. */
function fopsOf({ bricks }) {
  const profiles = bricks.map(({ process }) =>
    controlOf(process.graph, 'debug/io-stats').profile({ advance: true }),
  )
  return sum(profiles.flatMap(({ interval }) => interval.fops.map(({ calls }) => calls)))
}

it.each([1, 9])('costs at most 25 fops for each set and directory on %i servers', async servers => {
  const costs = []
  for (const directories of [[], TREE]) {
    const site = await start(8, directories, 0)
    await site.addSet()
    fopsOf(site.rig.cluster)
    await site.finish(await runAll(site, jobsOf(many(9), servers)))
    costs.push(fopsOf(site.rig.cluster))
  }
  const cost = (costs[1] - costs[0]) / TREE.length / 9
  expect(cost).toBeGreaterThan(10)
  expect(cost).toBeLessThanOrEqual(25)
})

it.each(['returns at once', 'returns after the others have finished'])(
  'moves little more than the share of the new set if the planner dies and %s',
  async course => {
    const site = await start(6, TREE, 8)
    const { cluster } = site.rig
    await site.addSet()
    const jobs = jobsOf(many(7), 3)
    const [planner, ...others] = await runAll(site, jobs)
    const isPlanned = path => site.ranges(path)[6] !== undefined
    while (!isPlanned('/d1')) await site.rig.pass(1)
    const { checkpoint } = planner.rebalancer
    cluster.stopClient(planner.host, true)
    expect([checkpoint.planning.surveys, isPlanned('/d2')]).toEqual([false, false])
    if (course !== 'returns at once') {
      await site.finish(others)
      await site.expectAllFiles()
    }
    const moved = await site.finish([await site.run(jobs[0], checkpoint), ...others])
    expect(sum(moved)).toBeGreaterThan(0)
    expect(sum(moved)).toBeLessThan(1.5 * site.held()[6])
    site.expectSettled()
    await site.expectAllFiles()
  },
)

it('shares a large directory among the servers, and counts the files of each', async () => {
  const site = await start(2, ['/large'], 200)
  await site.addSet()
  const servers = await runAll(site, jobsOf(many(3), 2))
  const moved = await site.finish(servers)
  expect(Math.min(...moved)).toBeGreaterThan(20)
  expect(servers.map(({ rebalancer }) => rebalancer.checkpoint.tally.filesFound)).toEqual(moved)
  site.expectSettled()
  await site.expectAllFiles()
})

it.each([
  ['only the files of the drained set', TREE, 6, false],
  ['other files too if one directory holds all', ['/large'], 72, true],
])('drains by moving %s', async (_, directories, files, movesOthers) => {
  const site = await start(6, directories, files)
  const before = site.held()
  site.decommission(2)
  const servers = await runAll(site, jobsOf([2], 2, 'remove-brick', 2))
  const moved = await site.finish(servers)
  expect([site.held()[2], sum(moved) > before[2]]).toEqual([0, movesOthers])
  expect(servers.map(({ rebalancer }) => rebalancer.checkpoint.tally.filesFound)).toEqual(moved)
  await site.expectAllFiles()
})

it.each(['disk.img', 'data'])(
  'gives a new set its share if each directory has only a file %s',
  async name => {
    const site = await start(
      2,
      many(48, d => `/d${d}`),
      1,
      { nameOf: () => name },
    )
    await site.addSet()
    const moved = await site.finish(await runAll(site, jobsOf(many(3), 1)))
    expect(moved).toEqual([site.held()[2]])
    expect(site.held().filter(files => Math.abs(files / 16 - 1) > 0.1)).toEqual([])
  },
)

it('evens out a drain whose layouts an earlier planner has written', async () => {
  const site = await start(6, ['/large'], 300)
  // The first range of the ring has only one neighbour.
  const set = site.ranges('/large').findIndex(range => range.readUInt32BE(8) === 0)
  site.decommission(set)
  for (const kind of ['fix-layout', 'remove-brick'])
    await site.finish(await runAll(site, jobsOf([set], 1, kind)))
  expect(site.held()[set]).toBe(0)
  expect(Math.max(...site.held())).toBeLessThan(75)
})

it.each(['rebalance', 'remove-brick'])(
  'completes a %s beside a rename, a mkdir and an outage of the set with the plan',
  async kind => {
    const site = await start(3, TREE, 2)
    const { rig, paths } = site
    const isDrain = kind === 'remove-brick'
    await site.addSet()
    if (isDrain) site.decommission(0)
    await rig.finish(rig.cluster.update(rig.client(0)))
    const servers = await runAll(site, isDrain ? jobsOf([0], 2, kind, 2) : jobsOf(many(4), 2))
    const { volume } = rig.client(0)
    while (site.ranges('/d0/e1')[3] === undefined) await rig.pass(1)
    good(await rig.finish(volume.rename('/d2/e2', '/d0/behind')))
    paths.forEach((path, n) => (paths[n] = path.replace('/d2/e2', '/d0/behind')))
    good(await rig.finish(volume.mkdir('/a')))
    good(await rig.finish(volume.mknod('/a/new')))
    paths.push('/a/new')
    rig.cluster.stopBrick(3, false)
    await rig.pass(5000)
    for (const { rebalancer } of servers)
      expect(rebalancer.progress.reason).toContain('gv0-client-3 is down')
    await rig.cluster.startBrick(3)
    await site.finish(servers)
    expect(site.held()[0] === 0).toBe(isDrain)
    await site.expectAllFiles()
  },
)

it('shares the plan if the last set has no room for it', async () => {
  const site = await start(2, TREE, 1)
  const { cluster } = site.rig
  await site.addSet()
  const full = { accesses: ['change'], errno: Errno.ENOSPC, chance: 1 }
  const offers = []
  cluster.network.filter = (_, to, bytes) => {
    if (!to.startsWith('brick') || !bytes.includes('evensOut')) return true
    offers.push(to)
    cluster.bricks[2].disk.troubles.errors = to === 'brick-2' ? full : undefined
    return true
  }
  await site.finish(await runAll(site, jobsOf(many(3), 2)))
  expect(offers).toEqual(['brick-2', 'brick-1'])
  site.expectSettled()
})

it('weighs the files of a set that lacks a brick, whose listings have no sizes', async () => {
  const site = await start(1, [], 0, { shape: 'replica-3' })
  const { rig } = site
  for (const n of many(10)) await rig.finish(rig.client(0).volume.write(`/f${n}`, 'seven b'))
  await site.addSet()
  rig.cluster.stopBrick(2, false)
  const servers = await runAll(site, jobsOf(many(2), 1))
  const [moved] = await site.finish(servers)
  expect(moved).toBeGreaterThan(0)
  expect(servers[0].rebalancer.checkpoint.tally.bytesFound).toBe(7 * moved)
})

it.each(['unchanged', 'renamed'])(
  'a drain ends the interrupted migrations of %s files to its set',
  async files => {
    const site = await start(2, ['/d'], 12)
    const { cluster } = site.rig
    const marked = () =>
      cluster.bricks.flatMap(brick =>
        [...treeOf(brick).values()].filter(
          inode =>
            holdsData(inode) &&
            inode.xattrs.get('trusted.glusterfs.dht.linkto')?.includes(cluster.childName(2)) &&
            (inode.mode & 0o3000) !== 0,
        ),
      ).length
    await site.addSet()
    const [{ host }] = await runAll(site, jobsOf(many(3), 1))
    expect(await cluster.timeline.run(cluster.timeline.now + 60_000, () => marked() > 0)).toBe(true)
    cluster.stopClient(host, true)
    const { volume } = site.rig.client(0)
    const isCopy = inode => inode !== undefined && (inode.mode & 0o7777) === 0o1000
    for (const n of files === 'renamed' ? site.paths.keys() : []) {
      // A new name that hashes to the set keeps the copy as its linkto file.
      while (isCopy(treeOf(cluster.brick(2)).get(site.paths[n]))) {
        good(await site.rig.finish(volume.rename(site.paths[n], `${site.paths[n]}x`)))
        site.paths[n] += 'x'
      }
    }
    expect(marked()).toBeGreaterThan(0)
    site.decommission(2)
    const [job] = jobsOf([2], 1, 'remove-brick')
    await site.finish([await site.run({ ...job, team: undefined, commitHash: COMMIT_HASH + 1 })])
    expect(marked()).toBe(0)
    await site.expectAllFiles()
  },
)
