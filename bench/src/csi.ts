/** `npm run bench:csi`: creating and staging a claim, an idle mount's memory, and setting a limit. Needs root. */

import { readFileSync } from 'node:fs'
import { mkdir, writeFile } from 'node:fs/promises'
import { setTimeout as pause } from 'node:timers/promises'
import { QUOTA_LIMITS_MAX, type QuotaView } from '@ashlar/contract'
import { gfidFromBytes, gfidText } from '@ashlar/core'
import { CsiDriver, succeed, until } from '@ashlar/testkit'

const ROUNDS = 9
const GIB = 1024 ** 3
const IDLE_MS = 15_000

function report(title: string, unit: string, values: readonly number[]): void {
  const sorted = values.toSorted((a, b) => a - b).map(value => value.toFixed(0))
  process.stdout.write(
    `${title}: median ${sorted[sorted.length >> 1]} ${unit}, at most ${sorted.at(-1)} ${unit}\n`,
  )
}

async function measure<T>(title: string, work: (round: number) => Promise<T>): Promise<T[]> {
  const times: number[] = []
  const results: T[] = []
  for (let round = 0; round < ROUNDS; round++) {
    const start = performance.now()
    results.push(await work(round))
    times.push(performance.now() - start)
  }
  report(title, 'ms', times)
  return results
}

function privateMib(pid: number | undefined): number {
  const lines = readFileSync(`/proc/${pid}/smaps_rollup`, 'utf8').matchAll(/^Private_\w+: +(\d+)/gm)
  return [...lines].reduce((sum, [, kib]) => sum + Number(kib), 0) / 1024
}

/** Writes the limits into the stopped server's state: a command for each would take minutes. */
async function fillLimits({ pool }: CsiDriver, count: number): Promise<void> {
  const { first } = pool
  const mount = await first.mount('gv0')
  const names = Array.from({ length: count }, (_, n) => `kubernetes/${n}`)
  for (const name of names) await mkdir(`${mount.path}/${name}`)
  const xattrs = await succeed('getfattr', ['-e', 'hex', '-n', 'trusted.gfid', ...names], {
    cwd: first.brickPath('gv0', 1),
  })
  await first.stopGlusterd()
  const file = `${first.path}/glusterd/pool/state.json`
  const state = JSON.parse(readFileSync(file, 'utf8'))
  const volume = JSON.parse(state.definition.records['vols/gv0'])
  for (const [hex] of xattrs.matchAll(/(?<==0x)\w+/g)) {
    const gfid = gfidText(gfidFromBytes(Buffer.from(hex, 'hex')))
    volume.quota.limits.push({ ...volume.quota.limits[0], gfid, serial: ++volume.quota.version })
  }
  state.definition.records['vols/gv0'] = JSON.stringify(volume)
  await writeFile(file, JSON.stringify(state))
  await first.startGlusterd()
  await until('the bricks have counted', 60_000, async () => {
    const { directories, warnings } = await pool.call<QuotaView>('GET', '/v1/volumes/gv0/quota')
    return directories.length > count && warnings === undefined
  })
}

await using driver = await CsiDriver.start(3, ['replica', '3'])
const setLimit = (round: number): Promise<unknown> =>
  driver.pool.call('POST', '/v1/volumes/gv0/quota/limits', {
    path: '/kubernetes/first/data',
    hard: GIB + round,
    brief: true,
  })

await driver.create('first', GIB)
const ids = await measure('create a claim', round => driver.create(`pvc-${round}`, GIB))
const paths = await measure('stage a claim', round => driver.stage(ids[round] as string))
for (const path of paths) await writeFile(`${path}/file`, 'text')
await pause(IDLE_MS)
report(
  'private memory of an idle mount',
  'MiB',
  paths.map(path => privateMib(driver.worker(path))),
)
for (const id of ids) await driver.unstage(id)
await measure('set one of 10 limits', setLimit)
await fillLimits(driver, QUOTA_LIMITS_MAX - 2 * ROUNDS - 1)
await measure('create one of the last claims', round => driver.create(`last-${round}`, GIB))
await measure(`set one of ${QUOTA_LIMITS_MAX} limits`, setLimit)
