/** `npm run bench:remount`: the pause of a handover and of a recovery, and what `recover` costs. Needs root and etcd. */

import { statfs } from 'node:fs/promises'
import { setTimeout as pause } from 'node:timers/promises'
import { killMountWorker, TestPool } from '@ashlar/testkit'

const CACHED_FILES = 20_000
const ROUNDS = 11
const RUN = { timeoutMs: 600_000 }
/** On a tree of this repository's sources. */
const ROWS = {
  untar: 'tar xf /run/tree.tar',
  list: 'ls -lR > /dev/null',
  read: 'grep -rc x . > /dev/null',
  'rm -rf': 'rm -rf "$PWD/packages"',
}

const median = (values: readonly number[]): number =>
  values.toSorted((a, b) => a - b)[Math.floor(values.length / 2)] ?? Number.NaN

async function timed(work: () => Promise<unknown>): Promise<number> {
  const start = performance.now()
  await work()
  return performance.now() - start
}

/** The longest call on the mount during `work`, and in the second after it. */
async function longestCall(root: string, work: () => Promise<unknown>): Promise<number> {
  const done = work().then(() => pause(1000, true))
  let longest = 0
  while (!(await Promise.race([done, pause(5, false)])))
    longest = Math.max(longest, await timed(() => statfs(root)))
  return longest
}

await using pool = await TestPool.create()
const host = pool.server(1)
await host.boot()
await host.gluster('volume create gv0 replica 3 server1:/data/b{1,2,3} force')
await host.gluster('volume start gv0')
await host.mount('gv0', { at: '/mnt/plain' })
const root = await host.mount('gv0', { at: '/mnt/recover', flags: '--recover' })
await host.sh(
  'git archive HEAD packages/xlators > /run/tree.tar; mkdir /mnt/plain/plain /mnt/recover/recover',
)

const times: { mount: string; row: string; ms: number }[] = []
for (let round = 0; round < ROUNDS; round++)
  for (const mount of round % 2 === 0 ? ['plain', 'recover'] : ['recover', 'plain'])
    for (const [row, script] of Object.entries(ROWS))
      times.push({
        mount,
        row,
        ms: await timed(() => host.sh(`cd /mnt/${mount}/${mount}; ${script}`, RUN)),
      })
for (const row of Object.keys(ROWS)) {
  const of = (mount: string): string =>
    median(
      times.filter(each => each.row === row && each.mount === mount).map(({ ms }) => ms),
    ).toFixed(0)
  process.stdout.write(`${row}: ${of('plain')} ms, with recover ${of('recover')} ms\n`)
}

await host.sh(`cd /mnt/recover; mkdir {1..100}; touch {1..100}/{1..${CACHED_FILES / 100}}`, RUN)
for (const [name, work] of [
  ['handover', () => host.sh('ashlar remount /mnt/recover')],
  ['recovery', () => killMountWorker(host, '/mnt/recover')],
] as const) {
  const pauses: number[] = []
  for (let round = 0; round < 3; round++) {
    // A mount grants long timeouts only after three quiet seconds.
    await host.sh('sleep 3; ls -lR /mnt/recover > /dev/null', RUN)
    pauses.push(await longestCall(root, work))
  }
  process.stdout.write(`${name}: the longest call takes ${median(pauses).toFixed(0)} ms\n`)
}
