/**
 * `npm run bench:memory`: the memory of idle bricks, with and without `cluster.brick-multiplex`. It sums
 * their proportional set sizes (PSS), which count a shared page once, and needs no idle machine.
 */

import { setTimeout } from 'node:timers/promises'
import { parseArgs } from 'node:util'
import { Cluster } from '@ashlar/testkit'
import { pssMebibytes } from './pss.ts'

const BRICKS_PER_VOLUME = 10

const { values } = parseArgs({
  options: {
    bricks: { type: 'string', default: '100' },
    // V8 returns the garbage of a start after some idle time.
    idle: { type: 'string', default: '30' },
  },
})
const count = Number(values.bricks)
if (!Number.isInteger(count) || count < 1)
  throw new Error(`--bricks ${values.bricks} is not a positive integer`)

async function measure(multiplex: 'on' | 'off'): Promise<number> {
  await using cluster = await Cluster.start()
  await cluster.command('volume', 'set', 'all', 'cluster.brick-multiplex', multiplex)
  const pids = new Set<number>()
  for (let first = 0; first < count; first += BRICKS_PER_VOLUME) {
    const bricks = Math.min(BRICKS_PER_VOLUME, count - first)
    await cluster.volume(`v${first}`, bricks)
    for (let n = 1; n <= bricks; n++) pids.add(cluster.brickPid(`v${first}`, n) as number)
  }
  await setTimeout(Number(values.idle) * 1000)
  const total = [...pids].reduce((sum, pid) => sum + pssMebibytes(pid), 0)
  process.stdout.write(
    `multiplex ${multiplex}: ${count} bricks, ${pids.size} processes, ${total.toFixed(0)} MiB\n`,
  )
  return total
}

const separate = await measure('off')
const shared = await measure('on')
process.stdout.write(`multiplexed: ${((100 * shared) / separate).toFixed(1)}%\n`)
