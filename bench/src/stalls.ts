/**
 * `npm run bench:stalls`: how long a client waits for a server that stalls, and for a slow disk, beside
 * GlusterFS and with default options. Needs root, etcd, GlusterFS, nbdkit and nbdfuse.
 */

import { open, readFile } from 'node:fs/promises'
import { setTimeout as pause } from 'node:timers/promises'
import { parseArgs } from 'node:util'
import {
  SlowDisk,
  type Software,
  type Stall,
  STALLS,
  TestPool,
  type TestServer,
  until,
  workThroughStall,
} from '@ashlar/testkit'

const READ_DELAY_MS = 8
const [DIRECTORIES, FILES, READERS] = [200, 1000, 8]
const CONNECT_MS_MAX = 60_000

async function startClient(pool: TestPool, software: Software): Promise<TestServer> {
  const client = pool.server(9, { fileSystem: undefined })
  client.software = software
  await client.powerOn()
  await client.mount('gv0')
  return client
}

async function stallRow(software: Software, type: string, stall: Stall): Promise<string> {
  await using pool = await TestPool.create({ fileSystem: 'xfs' })
  for (const number of [1, 2, 3]) pool.server(number).software = software
  await pool.form(3)
  await until('the volume', CONNECT_MS_MAX, () =>
    pool.server(1).gluster(`volume create gv0 ${type} server{1,2,3}:/data/b force`),
  )
  await pool.server(1).gluster('volume start gv0')
  const { seconds, errors } = await workThroughStall(
    stall,
    'gv0',
    await startClient(pool, software),
    pool.server(2),
  )
  return `longest write, create and read: ${seconds.map(each => each.toFixed(1)).join(', ')} s; ${errors.length} errors`
}

async function slowDiskRow(software: Software): Promise<string> {
  await using pool = await TestPool.create()
  const server = pool.server(1)
  server.software = software
  await server.boot()
  const disk = await SlowDisk.create(server)
  await server.gluster('volume create gv0 server1:/data/slow/b force')
  await server.gluster('volume start gv0')
  const client = await startClient(pool, software)
  await client.sh(`(cd /mnt; mkdir $(seq 0 ${DIRECTORIES - 1}); head -c 1M /dev/zero > hot
    for n in $(seq 0 ${FILES - 1}); do printf %8192s > $((n % ${DIRECTORIES}))/$n; done); umount /mnt`)
  await server.gluster('volume stop gv0')
  await disk.delayReads(READ_DELAY_MS)
  await server.gluster('volume start gv0')
  const root = await client.mount('gv0')
  const hot = await open(
    `${await client.mount('gv0', { at: '/run/other', flags: '--direct-io-mode=on' })}/hot`,
  )
  await hot.readFile()
  const cold = Array.from({ length: FILES }, (_, n) => `${root}/${n % DIRECTORIES}/${n}`)
  const start = performance.now()
  const readers = Array.from({ length: READERS }, async () => {
    for (let path = cold.pop(); path !== undefined; path = cold.pop()) await readFile(path)
  })
  const waits: number[] = []
  for (; cold.length > 0; await pause(10)) {
    const asked = performance.now()
    await hot.read(Buffer.alloc(4096), 0, 4096, (waits.length % 256) * 4096)
    waits.push(performance.now() - asked)
  }
  await Promise.all(readers)
  const rate = (FILES * 1000) / (performance.now() - start)
  await hot.close()
  await server.gluster('volume stop gv0')
  await disk.unmount()
  const wait = waits.toSorted((a, b) => a - b)[Math.floor(waits.length * 0.9)]
  return `${rate.toFixed(0)} cold files a second; another client's cached reads take ${wait?.toFixed(1)} ms (90th percentile)`
}

const { values } = parseArgs({
  options: {
    targets: { type: 'string', default: 'ashlar,glusterfs' },
    rows: { type: 'string', default: [...STALLS, 'slow-disk'].join() },
    volume: { type: 'string', default: 'replica 3' },
  },
})
for (const row of values.rows.split(',')) {
  const stall = STALLS.find(each => each === row)
  if (stall === undefined && row !== 'slow-disk') throw new Error(`no row ${row}`)
  for (const software of values.targets.split(',')) {
    if (software !== 'ashlar' && software !== 'glusterfs') throw new Error(`no target ${software}`)
    const result =
      stall === undefined ? slowDiskRow(software) : stallRow(software, values.volume, stall)
    process.stdout.write(
      `${row}, ${software}: ${await result.catch((error: Error) => `failed: ${error.message}`)}\n`,
    )
  }
}
