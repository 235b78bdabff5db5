/**
 * `npm run bench:heal`: the heal of one missed block of a large file, and random writes to that file with all
 * bricks up and with one down. Compares this build, the last release and GlusterFS. Needs root.
 */

import { closeSync, fsyncSync, openSync, readdirSync, writeSync } from 'node:fs'
import { randomBytes, randomInt } from 'node:crypto'
import { parseArgs } from 'node:util'
import {
  buildReleasePrograms,
  LAST_RELEASE,
  TestPool,
  type TestServer,
  until,
} from '@ashlar/testkit'
import { countOf, namesOf } from './arguments.ts'
import { say } from './report.ts'

const TYPES: Readonly<Record<string, string>> = {
  replica: 'replica 3',
  disperse: 'disperse 3 redundancy 1',
}
const TARGETS = ['ashlar', 'release', 'glusterfs']
const BLOCK_BYTES = 4096
const STEP_MS_MAX = 1_800_000

const { values } = parseArgs({
  options: {
    mib: { type: 'string', default: '2048' },
    seconds: { type: 'string', default: '5' },
    rounds: { type: 'string', default: '3' },
    types: { type: 'string', default: Object.keys(TYPES).join() },
    targets: { type: 'string', default: TARGETS.join() },
    /** The `bin` directory of the last release, if it is built already. */
    release: { type: 'string' },
  },
})
const mib = countOf(values, 'mib')
const seconds = countOf(values, 'seconds')
const rounds = countOf(values, 'rounds')

/** Writes at least one block, and syncs. Returns the writes a second. */
function writeAtRandom(path: string, ms: number): number {
  const [fd, block] = [openSync(path, 'r+'), randomBytes(BLOCK_BYTES)]
  const start = performance.now()
  let count = 0
  for (; count === 0 || performance.now() - start < ms; count++)
    writeSync(fd, block, 0, BLOCK_BYTES, BLOCK_BYTES * randomInt((mib * 2 ** 20) / BLOCK_BYTES))
  fsyncSync(fd)
  closeSync(fd)
  return (count * 1000) / (performance.now() - start)
}

/** The median of the rounds, after a warm-up. */
function writeRate(path: string): string {
  const [, ...rates] = Array.from({ length: 1 + rounds }, () => writeAtRandom(path, 1000 * seconds))
  return (rates.sort((a, b) => a - b)[rounds >> 1] ?? Number.NaN).toFixed(0)
}

/** Reads the disks, because `heal info` would compete with the heal. */
function isListed(server: TestServer, index: 'xattrop' | 'dirty'): boolean {
  return [1, 2, 3].some(brick =>
    readdirSync(`${server.disk}/data/b${brick}/.glusterfs/indices/${index}`).some(
      name => !name.startsWith(index),
    ),
  )
}

async function measure(target: string, type: string): Promise<string[]> {
  const programs =
    target === 'release'
      ? (values.release ?? (await buildReleasePrograms(LAST_RELEASE)))
      : undefined
  await using pool = await TestPool.create({ programs })
  const server = pool.server(1)
  const clean = () =>
    until(
      'the heal indices are empty',
      STEP_MS_MAX,
      () => !isListed(server, 'xattrop') && (type === 'disperse' || !isListed(server, 'dirty')),
    )
  const killBrick = async () => {
    await clean()
    await server.sh('kill -9 $(cat /run/gluster/vols/gv0/server1-data-b3.pid)')
  }
  if (target === 'glusterfs') server.software = 'glusterfs'
  await server.boot()
  await server.gluster(`volume create gv0 ${TYPES[type]} server1:/data/b{1,2,3} force`)
  await server.gluster('volume start gv0')
  const image = `${await server.mount('gv0')}/image`
  await server.sh(`dd if=/dev/urandom of=/mnt/image bs=1M count=${mib} conv=fsync`, {
    timeoutMs: STEP_MS_MAX,
  })
  const allUp = writeRate(image)

  await killBrick()
  writeAtRandom(image, 0)
  await until('the missed write is listed', STEP_MS_MAX, () => isListed(server, 'xattrop'))
  const start = performance.now()
  await server.gluster('volume start gv0 force')
  await clean()
  const healSeconds = ((performance.now() - start) / 1000).toFixed(1)

  await killBrick()
  const oneDown = writeRate(image)
  await server.sh('umount /mnt')
  return [healSeconds, allUp, oneDown]
}

const [types, targets] = [
  namesOf(values, 'types', Object.keys(TYPES)),
  namesOf(values, 'targets', TARGETS),
]
say('| Volume | Target | Restart and heal, s | Writes a second | With one brick down |')
say('| --- | --- | ---: | ---: | ---: |')
for (const type of types)
  for (const target of targets)
    say(`| ${[type, target, ...(await measure(target, type))].join(' | ')} |`)
