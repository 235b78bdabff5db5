/**
 * `npm run bench:rebalance`: a distributed volume on one server grows from two bricks to four, and
 * is rebalanced. The time runs from the start command until its process has exited. Needs root
 * and GlusterFS.
 */

import { setTimeout as delay } from 'node:timers/promises'
import { parseArgs } from 'node:util'
import { type Software, TestPool } from '@ashlar/testkit'

const POLL_MS = 500
const FILES_PER_DIRECTORY = 500
const SETUP_MS_MAX = 3_600_000

/** Creates COUNT files of BYTES bytes in /mnt, with several writers. */
const POPULATE = `
const [count, bytes] = process.argv.slice(1).map(Number), fs = require('node:fs/promises')
const data = require('node:crypto').randomBytes(bytes)
const writer = async first => {
  for (let n = first; n < count; n += 8) {
    const directory = '/mnt/d' + Math.floor(n / ${FILES_PER_DIRECTORY})
    if (n % ${FILES_PER_DIRECTORY} < 8) await fs.mkdir(directory, { recursive: true })
    await fs.writeFile(directory + '/f' + n, data)
  }
}
for (let first = 0; first < 8; first++) writer(first)`

async function measure(software: Software, count: number, bytes: number): Promise<string[]> {
  await using pool = await TestPool.create()
  const server = pool.server(1)
  server.software = software
  await server.boot()
  await server.gluster('volume create gv0 server1:/data/b{1,2} force')
  await server.gluster('volume set gv0 cluster.min-free-disk 1%')
  await server.gluster('volume start gv0')
  await server.sh('glusterfs -s server1 --volfile-id gv0 /mnt')
  const words = ['-e', POPULATE, String(count), String(bytes)]
  await server.machine.succeed(process.execPath, words, { timeoutMs: SETUP_MS_MAX })
  await server.sh('umount /mnt; sync -f /data')
  await server.gluster('volume add-brick gv0 server1:/data/b{3,4} force')

  const start = performance.now()
  await server.gluster('volume rebalance gv0 start force')
  const pidFiles = '/run/gluster/rebalance/gv0.pid /run/gluster/vols/gv0/rebalance/*.pid'
  const alive = `cat ${pidFiles} /var/lib/glusterd/vols/gv0/rebalance/*.pid 2>/dev/null || true`
  const pid = Number.parseInt(await server.sh(alive), 10)
  let peakKib = 0
  // The process's own status is cheaper to poll than the command's.
  for (;;) {
    const status = await server.sh(`cat /proc/${pid}/status 2>/dev/null || true`)
    const peak = /VmHWM:\s+(\d+)/.exec(status)?.[1]
    if (peak === undefined) break
    peakKib = Number(peak)
    await delay(POLL_MS)
  }
  const seconds = (performance.now() - start) / 1000
  const status = await server.gluster('volume rebalance gv0 status')
  const moved = /localhost\s+(\d+)\s+\S+\s+\d+\s+0\s+0\s+completed/.exec(status)?.[1]
  if (moved === undefined) throw new Error(`the rebalance did not complete cleanly:\n${status}`)
  return [moved, seconds.toFixed(1), String(Math.round(peakKib / 1024))]
}

const { values } = parseArgs({
  options: {
    targets: { type: 'string', default: 'ashlar,glusterfs' },
    /** COUNTxKIB, separated by commas. */
    sizes: { type: 'string', default: '10000x4,32x65536' },
  },
})
const row = (cells: readonly unknown[]): boolean =>
  process.stdout.write(`| ${cells.join(' | ')} |\n`)
row(['', 'Files', 'KiB each', 'Moved', 'Seconds', 'Peak memory, MiB'])
row(['---', ...Array<string>(5).fill('---:')])
for (const size of values.sizes.split(',')) {
  const [count = 0, kib = 0] = size.split('x').map(Number)
  for (const software of values.targets.split(',')) {
    if (software !== 'ashlar' && software !== 'glusterfs') throw new Error(`no target ${software}`)
    row([software, count, kib, ...(await measure(software, count, kib * 1024))])
  }
}
