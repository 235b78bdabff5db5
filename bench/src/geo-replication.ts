/**
 * `npm run bench:geo-replication`: a session beside `rsync -aHAX` from a mount of the primary to an
 * rsync daemon on a mount of a second secondary. Both cross a relay that delays and counts the traffic.
 * Needs root and rsync.
 */

import { spawn } from 'node:child_process'
import { randomBytes, randomInt, randomUUID } from 'node:crypto'
import { utimesSync, writeFileSync } from 'node:fs'
import { appendFile, mkdir, open, writeFile } from 'node:fs/promises'
import { parseArgs } from 'node:util'
import {
  Cluster,
  DistantLink,
  GeoSessionFixture,
  plantFile,
  plantFiles,
  reservePortBlock,
  succeed,
  until,
} from '@ashlar/testkit'
import { countOf } from './arguments.ts'

const PAGE_BYTES = 4096
const MiB = 1024 * 1024
const CHANGED_FILES = 100
const FILES_PER_DIRECTORY = 1000
const WAIT_MS = 600_000

const { values } = parseArgs({
  options: {
    files: { type: 'string', default: '10000' },
    /** For the second catch-up. */
    'many-files': { type: 'string', default: '100000' },
    /** Of the large file. */
    mebibytes: { type: 'string', default: '128' },
    'round-trip-ms': { type: 'string', default: '50' },
  },
})
const [files, manyFiles] = [countOf(values, 'files'), countOf(values, 'many-files')]
const largeBytes = countOf(values, 'mebibytes') * MiB
const roundTripMs = countOf(values, 'round-trip-ms')

await using near = await Cluster.start()
await using far = await Cluster.start()
const port = await reservePortBlock()
await near.volume('gv0', 1)
for (const name of ['geo', 'rsync']) await far.volume(name, 1)
await far.command('api', 'enable', 'port', String(port))
await plantFiles(near, { volume: 'gv0', replicas: 1, count: files, bytes: PAGE_BYTES })
const [from, to] = await Promise.all([near.mount('gv0'), far.mount('rsync')])

const config = `${far.path}/rsyncd.conf`
writeFileSync(
  config,
  `[copy]\npath = ${to.path}\nread only = no\nuid = 0\ngid = 0\nuse chroot = no\nmunge symlinks = no\n`,
)
const words = [
  '--daemon',
  '--no-detach',
  '--address=127.0.0.1',
  `--port=${port + 1}`,
  `--config=${config}`,
]
const daemon = spawn('rsync', words, { stdio: 'ignore' })
using _daemon = { [Symbol.dispose]: () => daemon.kill() }
await until('the rsync daemon', 10_000, () => succeed('rsync', [`rsync://127.0.0.1:${port + 1}/`]))

await using geoLink = await DistantLink.open(port, roundTripMs)
await using rsyncLink = await DistantLink.open(port + 1, roundTripMs)
const session = new GeoSessionFixture(
  { cluster: near, volume: 'gv0' },
  { cluster: far, volume: 'geo' },
)
await session.pair(geoLink)
await session.run('create')
// Only a checkpoint starts a round, so that all of its work is timed. The planted files have equal data.
await session.run('config', 'change-interval', '3600')
await session.run('config', 'compression', 'false')

const row = (cells: readonly string[]): boolean =>
  process.stdout.write(`| ${cells.join(' | ')} |\n`)
const rsync = (): Promise<string> =>
  succeed('rsync', ['-aHAX', `${from.path}/`, `rsync://127.0.0.1:${rsyncLink.port}/copy`], {
    timeoutMs: WAIT_MS,
  })

/** The mounts cache listings without the planted files, so rsync would not compare those. */
let planted = false

async function measure(
  title: string,
  changedBytes: number,
  first?: () => Promise<unknown>,
): Promise<void> {
  const timed = async (link: DistantLink, work: () => Promise<unknown>): Promise<string[]> => {
    const [start, { bytes }] = [performance.now(), link]
    await work()
    return [
      ((performance.now() - start) / 1000).toFixed(1),
      ((link.bytes - bytes) / changedBytes).toFixed(2),
    ]
  }
  const [time = '', bytes = ''] = await timed(geoLink, async () => {
    await first?.()
    await session.sync(WAIT_MS)
  })
  const [rsyncTime = '', rsyncBytes = ''] = planted ? [] : await timed(rsyncLink, rsync)
  row([title, time, rsyncTime, bytes, rsyncBytes])
}

async function catchUp(total: number): Promise<void> {
  for (let n = 0; n < CHANGED_FILES; n++) {
    const file = Math.floor((n * files) / CHANGED_FILES)
    await appendFile(
      `${from.path}/d${Math.floor(file / FILES_PER_DIRECTORY)}/f${file}`,
      randomBytes(PAGE_BYTES),
    )
  }
  await measure(`4 KiB appended to ${CHANGED_FILES} of ${total} files`, CHANGED_FILES * PAGE_BYTES)
}

/** The further files are planted on all three bricks, because copying them would take minutes. */
async function grow(): Promise<void> {
  const directoryOf = (n: number): string => `more${Math.floor(n / FILES_PER_DIRECTORY)}`
  for (let n = 0; n < manyFiles - files; n += FILES_PER_DIRECTORY)
    await mkdir(`${from.path}/${directoryOf(n)}`)
  await Promise.all([session.sync(WAIT_MS), rsync()])
  const bricks = [near.brickPath('gv0', 1), far.brickPath('geo', 1), far.brickPath('rsync', 1)]
  for (let n = 0; n < manyFiles - files; n++) {
    const [path, gfid] = [`${directoryOf(n)}/f${n}`, randomUUID()]
    for (const brick of bricks) {
      plantFile(brick, path, gfid, Buffer.alloc(0))
      utimesSync(`${brick}/${path}`, 1e9, 1e9)
    }
    // The relays run in this process, and the session's heartbeat must pass.
    if (n % FILES_PER_DIRECTORY === 0) await new Promise(setImmediate)
  }
  planted = true
  await succeed('sync', ['-f', near.path], { timeoutMs: WAIT_MS })
}

row([
  `${roundTripMs} ms round trips`,
  'Session, s',
  'rsync, s',
  'Session, bytes per changed byte',
  'rsync',
])
row(['---', '---:', '---:', '---:', '---:'])
await measure(`First copy of ${files} files of 4 KiB`, files * PAGE_BYTES, () =>
  session.run('start'),
)
await catchUp(files)
await writeFile(`${from.path}/large`, randomBytes(largeBytes))
await measure(`A new file of ${largeBytes / MiB} MiB`, largeBytes)
const pages = new Set(
  Array.from({ length: largeBytes / PAGE_BYTES / 16 }, () => randomInt(largeBytes / PAGE_BYTES)),
)
const large = await open(`${from.path}/large`, 'r+')
for (const page of pages)
  await large.write(randomBytes(PAGE_BYTES), 0, PAGE_BYTES, page * PAGE_BYTES)
await large.close()
await measure(`${pages.size} random 4 KiB writes to it`, pages.size * PAGE_BYTES)
await grow()
await catchUp(manyFiles)
