/**
 * `npm run bench:snapshot`: the pause, time and space of a first snapshot and of scheduled ones, which
 * recycle a tree. One brick is on a loop device, and a mount writes to it all the time. Needs root.
 */

import { randomBytes, randomInt, randomUUID } from 'node:crypto'
import { mkdirSync, readFileSync, statfsSync } from 'node:fs'
import { open, rm, writeFile } from 'node:fs/promises'
import { setTimeout as delay } from 'node:timers/promises'
import { parseArgs } from 'node:util'
import { type Env, silentLog, systemClock, systemRandom } from '@ashlar/core'
import { callBrick } from '@ashlar/glusterd'
import { socketCalls } from '@ashlar/sys'
import { Cluster, type FileSystem, loopDisk, plantFiles, succeed } from '@ashlar/testkit'
import { tcpNetwork } from '@ashlar/transport'
import {
  createBrickDirectory,
  deleteSnapshot,
  purgeSnapshots,
  type SnapshotBrick,
  takeSnapshot,
} from '@ashlar/brick'
import { countOf, namesOf } from './arguments.ts'

const MiB = 1024 * 1024
const DISK_BYTES = 4096 * MiB
const FILE_BYTES = 16 * 1024
const PAGE = randomBytes(4096)
const BUSY_FILES = 200
const BUSY_PAGES = 4096
/** A recycled tree trusts only the files that were this old when it was built. */
const SETTLE_MS = 3000
const env: Env = {
  clock: systemClock,
  random: systemRandom(),
  log: silentLog,
  network: tcpNetwork(socketCalls),
}

/** Replaces small files, and overwrites pages of a large one. Resolves with the slowest operation in ms. */
async function write(directory: string, stopped: AbortSignal): Promise<number> {
  let slowest = 0
  const loop = async (step: (n: number) => Promise<unknown>): Promise<void> => {
    for (let n = 0; !stopped.aborted; n++) {
      const start = performance.now()
      await step(n)
      slowest = Math.max(slowest, performance.now() - start)
    }
  }
  const large = await open(`${directory}/large`, 'w')
  await Promise.all([
    loop(() => large.write(PAGE, 0, PAGE.length, randomInt(BUSY_PAGES) * PAGE.length)),
    loop(async n => {
      await rm(`${directory}/small${n % BUSY_FILES}`, { force: true })
      await writeFile(`${directory}/small${n % BUSY_FILES}`, PAGE)
    }),
  ])
  await large.close()
  return slowest
}

/** The brick's control call. A schedule cannot be made to run more often than hourly. */
function controlOf(cluster: Cluster, path: string): SnapshotBrick {
  const words = readFileSync(`/proc/${cluster.brickPid('gv0', 1)}/cmdline`, 'utf8').split('\0')
  const socket = words.find(word => word.endsWith('.socket')) ?? ''
  return {
    name: path,
    set: 0,
    async call(request) {
      const reply = await callBrick(env, { socket, path }, { kind: 'snapshot', ...request })
      if (reply.ok) return reply.result
      throw new Error(reply.message ?? 'the brick does not reply')
    },
  }
}

function median(values: readonly number[]): number {
  return values.toSorted((a, b) => a - b)[Math.floor(values.length / 2)] ?? Number.NaN
}

async function measure(type: FileSystem, count: number, rounds: number): Promise<unknown[]> {
  const disk = loopDisk(type, DISK_BYTES)
  try {
    await using cluster = await Cluster.start()
    const path = cluster.brickPath('gv0', 1)
    mkdirSync(`${cluster.path}/bricks`)
    await succeed('mount', ['--bind', disk.path, `${cluster.path}/bricks`])
    createBrickDirectory(path)
    await cluster.volume('gv0', 1)
    await plantFiles(cluster, { volume: 'gv0', replicas: 1, count, bytes: FILE_BYTES })
    const mount = await cluster.mount('gv0')
    const bricks = [controlOf(cluster, path)]
    // Without a schedule, it would delete the spare tree.
    await cluster.stopGlusterd()
    const stop = new AbortController()
    const writing = write(mount.path, stop.signal)
    await delay(SETTLE_MS)
    const used = async (): Promise<number> => {
      await succeed('sync', ['--file-system', path])
      const { blocks, bfree, bsize } = statfsSync(path)
      return ((blocks - bfree) * bsize) / MiB
    }
    const without = await used()
    const results = []
    for (let n = 0; n <= rounds; n++) {
      const [id, start] = [randomUUID(), performance.now()]
      const plan = { clock: systemClock, id, volumeId: id, recycle: true, drain: false, bricks }
      const { pauseMs } = await takeSnapshot({ ...plan, hasQuorum: () => true })
      const seconds = (performance.now() - start) / 1000
      results.push({ pauseMs, seconds, mebibytes: Math.max(0, (await used()) - without) })
      deleteSnapshot(path, id, { keepAsSpare: true })
      await purgeSnapshots(path)
    }
    stop.abort()
    const cells = [results.slice(0, 1), results.slice(1)].flatMap(some => [
      median(some.map(({ pauseMs }) => pauseMs)),
      median(some.map(({ seconds }) => seconds)).toFixed(1),
      Math.round(median(some.map(({ mebibytes }) => mebibytes))),
    ])
    return [...cells, Math.max(...results.map(({ pauseMs }) => pauseMs)), Math.round(await writing)]
  } finally {
    disk.remove()
  }
}

const { values } = parseArgs({
  options: {
    'file-systems': { type: 'string', default: 'xfs,btrfs,ext4' },
    files: { type: 'string', default: '2000,20000' },
    /** Scheduled snapshots; their median is shown. */
    rounds: { type: 'string', default: '3' },
  },
})
const row = (cells: readonly unknown[]): boolean =>
  process.stdout.write(`| ${cells.join(' | ')} |\n`)
const columns = ['First', 'Scheduled'].flatMap(kind => [
  `${kind}: pause, ms`,
  'time, s',
  'space, MiB',
])
row(['File system', 'Files of 16 KiB', ...columns, 'Longest pause, ms', 'Slowest write, ms'])
row(['---', ...Array<string>(9).fill('---:')])
for (const type of namesOf(values, 'file-systems', ['xfs', 'btrfs', 'ext4'])) {
  for (const files of values.files.split(',')) {
    const count = countOf({ files }, 'files')
    row([type, count, ...(await measure(type as FileSystem, count, countOf(values, 'rounds')))])
  }
}
