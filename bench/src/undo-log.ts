/**
 * `npm run bench:undo-log`: the cost of `disperse.undo-log sync` beside `on`, on the machine's disk and
 * on a slow one. Needs root, etcd, nbdkit and nbdfuse. With `--busy 4,32,128`: only the rate at which so many
 * files are overwritten concurrently, which fills the log. With `--flush`: the cost of
 * `storage.flush-interval 1` beside 0, on one brick. `ASHLAR_PROGRAMS` selects another build.
 */

import { randomBytes, randomInt } from 'node:crypto'
import {
  appendFileSync,
  closeSync,
  constants,
  fsyncSync,
  mkdirSync,
  openSync,
  writeSync,
} from 'node:fs'
import { open } from 'node:fs/promises'
import { parseArgs } from 'node:util'
import { SlowDisk, TestPool, type TestServer } from '@ashlar/testkit'
import { writeSmallFile } from './workloads.ts'

/** An option, its value without and with a safeguard, and the words that create a volume in `directory`. */
interface Comparison {
  readonly key: string
  readonly modes: readonly [string, string]
  readonly bricks: (directory: string) => string
}

const UNDO_LOG: Comparison = {
  key: 'disperse.undo-log',
  modes: ['on', 'sync'],
  bricks: directory => `disperse 3 redundancy 1 ${directory}/b{1,2,3}`,
}
const FLUSH: Comparison = {
  key: 'storage.flush-interval',
  modes: ['0', '1'],
  bricks: directory => `${directory}/b`,
}
const WRITE_DELAY_MS = 8
const KIB = 1024
const BLOCK = randomBytes(KIB * KIB)
const OVERWRITTEN_MIB = 16
const LOGS = 20
const BUSY_FILE_MIB = 8
/** Each round of `--busy` writes at least so much. */
const BUSY_MIB = 512

/** Prepares a directory, and returns one operation, and a function to call after the last. */
type Work = (directory: string) => readonly [step: (count: number) => void, end?: () => void]

/** Keeps one file open, and syncs it at the end. `blocks`: the MiB that it has before. */
function onFile(blocks: number, step: (fd: number) => void): Work {
  return directory => {
    const fd = openSync(`${directory}/file`, 'w')
    for (let count = 0; count < blocks; count++) writeSync(fd, BLOCK)
    if (blocks > 0) fsyncSync(fd)
    return [() => step(fd), () => syncAndClose(fd)]
  }
}

function syncAndClose(fd: number): void {
  fsyncSync(fd)
  closeSync(fd)
}

function overwrite(fd: number): void {
  writeSync(fd, BLOCK, 0, 4 * KIB, 4 * KIB * randomInt((OVERWRITTEN_MIB * KIB) / 4))
}

const ROWS: Readonly<Record<string, Work>> = {
  'create 4 KiB': directory => [count => writeSmallFile(`${directory}/${count}`)],
  'create 4 KiB, fsync': directory => [
    count => {
      const fd = openSync(`${directory}/${count}`, 'wx')
      writeSync(fd, BLOCK, 0, 4 * KIB)
      syncAndClose(fd)
    },
  ],
  'append 1,000 bytes': onFile(1, fd => void writeSync(fd, BLOCK, 0, 1000)),
  'open, append 1,000 bytes, close': directory => [
    count => appendFileSync(`${directory}/${count % LOGS}`, BLOCK.subarray(0, 1000)),
  ],
  'append 1,000 bytes, fsync': onFile(1, fd => {
    writeSync(fd, BLOCK, 0, 1000)
    fsyncSync(fd)
  }),
  'write 1 MiB': onFile(0, fd => void writeSync(fd, BLOCK)),
  'overwrite 4 KiB at random': onFile(OVERWRITTEN_MIB, overwrite),
  'overwrite 4 KiB at random, fsync': onFile(OVERWRITTEN_MIB, fd => {
    overwrite(fd)
    fsyncSync(fd)
  }),
}

/** Operations a second. */
function measure(work: Work, directory: string, ms: number): number {
  mkdirSync(directory)
  const [step, end] = work(directory)
  const start = performance.now()
  let count = 0
  while (performance.now() - start < ms) step(count++)
  end?.()
  return (count * 1000) / (performance.now() - start)
}

function median(values: readonly number[]): number {
  return values.toSorted((a, b) => a - b)[Math.floor(values.length / 2)] ?? Number.NaN
}

/** Both modes share the volume's processes, and alternate, so that they are equally warm. */
async function compare(server: TestServer, disk: string, rows: string[], rounds: number) {
  const { key, modes, bricks } = comparison
  await server.gluster(`volume create ${disk} ${bricks(`server1:/data/${disk}`)} force`)
  await server.gluster(`volume start ${disk}`)
  const root = await server.mount(disk, { at: `/mnt/${disk}` })
  for (const [index, row] of rows.entries())
    measure(ROWS[row] as Work, `${root}/warm-${index}`, ms / 2)
  const rates = modes.map(() => rows.map((): number[] => []))
  for (let round = 0; round < rounds; round++) {
    for (const [position, mode] of modes.entries()) {
      await server.gluster(`volume set ${disk} ${key} ${mode}`)
      for (const [index, row] of rows.entries()) {
        const directory = `${root}/${mode}-${round}-${index}`
        rates[position]?.[index]?.push(measure(ROWS[row] as Work, directory, ms))
        await server.sh(`find /mnt/${disk} -size +9M -delete; sync -f /data/${disk}`)
      }
    }
  }
  for (const [index, row] of rows.entries()) {
    const [on = 0, sync = 0] = rates.map(byRow => median(byRow[index] ?? []))
    const cells = [disk, row, on.toFixed(0), sync.toFixed(0), `${(sync / on).toFixed(2)}×`]
    process.stdout.write(`| ${cells.join(' | ')} |\n`)
  }
  await server.sh(`umount /mnt/${disk}`)
  await server.gluster(`volume stop ${disk}`)
}

/** MiB a second, with the final syncs. */
async function overwriteFiles(root: string, files: number, passes: number): Promise<number> {
  const start = performance.now()
  const overwriteFile = async (_: unknown, index: number): Promise<void> => {
    await using file = await open(`${root}/${index}`, constants.O_WRONLY | constants.O_CREAT)
    for (let block = 0; block < passes * BUSY_FILE_MIB; block++)
      await file.write(BLOCK, 0, BLOCK.length, (block % BUSY_FILE_MIB) * BLOCK.length)
    await file.sync()
  }
  await Promise.all(Array.from({ length: files }, overwriteFile))
  return (files * passes * BUSY_FILE_MIB * 1000) / (performance.now() - start)
}

async function fillLog(server: TestServer, counts: readonly number[], rounds: number) {
  await server.gluster('volume create busy disperse 3 redundancy 1 server1:/data/b{1,2,3} force')
  await server.gluster('volume start busy')
  const root = await server.mount('busy', { at: '/mnt/busy' })
  await overwriteFiles(root, Math.max(...counts), 1)
  process.stdout.write('| Files | MiB a second |\n| ---: | ---: |\n')
  for (const files of counts) {
    const passes = Math.ceil(BUSY_MIB / (files * BUSY_FILE_MIB))
    const rates: number[] = []
    while (rates.length < rounds) rates.push(await overwriteFiles(root, files, passes))
    process.stdout.write(`| ${files} | ${median(rates).toFixed(0)} |\n`)
  }
  await server.sh('umount /mnt/busy')
}

async function compareModes(server: TestServer, rounds: number) {
  process.stdout.write(
    `| Disk | Operations a second | ${comparison.modes.join(' | ')} | Ratio |\n| --- | --- | ---: | ---: | ---: |\n`,
  )
  await server.sh('mkdir /data/fast')
  await compare(server, 'fast', Object.keys(ROWS), rounds)
  const slow = await SlowDisk.create(server)
  await slow.delayWrites(WRITE_DELAY_MS)
  const rows = Object.keys(ROWS).filter(row => values.flush || row.startsWith('overwrite'))
  await compare(server, 'slow', rows, values.flush ? rounds : 1)
  await slow.unmount()
}

const { values } = parseArgs({
  options: {
    busy: { type: 'string' },
    flush: { type: 'boolean', default: false },
    rounds: { type: 'string', default: '3' },
    seconds: { type: 'string', default: '1.5' },
  },
})
const comparison = values.flush ? FLUSH : UNDO_LOG
const ms = Number(values.seconds) * 1000
await using pool = await TestPool.create()
const server = pool.server(1)
await server.boot()
if (values.busy === undefined) await compareModes(server, Number(values.rounds))
else await fillLog(server, values.busy.split(',').map(Number), Number(values.rounds))
