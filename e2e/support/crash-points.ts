/** Kills glusterd at the steps of a command, with crash-point.mjs. */

import { existsSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { sized, type TestPool, type TestServer, until, WAIT_MS } from '@ashlar/testkit'
import { expect } from 'vitest'

const BEYOND_ALL_STEPS = 1000
const WITH_CRASH_POINT = 'NODE_OPTIONS="--import $PWD/e2e/support/crash-point.mjs"'

type Outcome = 'finished' | 'undone'

export async function boot(pool: TestPool, count: number) {
  const servers = Array.from({ length: count }, (_, n) => pool.server(n + 1))
  await Promise.all(servers.map(server => server.powerOn()))
  await Promise.all(servers.map(server => server.startGlusterd('', WITH_CRASH_POINT)))
  return servers as [TestServer, TestServer, TestServer]
}

/**
 * Runs `command` with the victim's crash point at its first, middle and last step, or with `--whole` at each.
 * `check` runs after each restart and must restore the starting state. Both get the number of the run.
 * Each of the `required` outcomes must follow some crash; further steps are tried until it has.
 */
export async function atCrashPoints(
  victim: TestServer,
  required: readonly Outcome[],
  command: (run: number) => Promise<unknown>,
  check: (run: number) => Promise<Outcome>,
) {
  const countdown = victim.machine.path('/run/crash-point')
  const outcomes = new Set<string>()
  let run = 0
  /** Returns how many steps the victim has reached. It has crashed if that is `step`. */
  async function crashAt(step: number) {
    writeFileSync(countdown, String(step))
    const reply = await command(++run)
    const crashed = !existsSync(countdown)
    // The file is empty while the victim rewrites it.
    const left = crashed ? 0 : Number(readFileSync(countdown, 'utf8')) || 1
    rmSync(countdown, { force: true })
    if (crashed) await victim.startGlusterd('', WITH_CRASH_POINT)
    const outcome = await check(run)
    if (crashed) outcomes.add(outcome)
    else expect(outcome, `without a crash: ${JSON.stringify(reply)}`).toBe('finished')
    return step - left
  }
  async function sweep() {
    let step = 1
    while ((await crashAt(step)) === step) step++
  }
  async function sample() {
    // The number of steps can differ between runs.
    let last = BEYOND_ALL_STEPS
    for (let reached = await crashAt(last); reached < last; reached = await crashAt(last))
      last = reached
    for (const step of new Set([1, Math.ceil(last / 2)])) await crashAt(step)
    for (let step = 2; !required.every(outcome => outcomes.has(outcome)); step++)
      if ((await crashAt(step)) < step) break
  }
  await sized(sample, sweep)()
  expect([...outcomes]).toEqual(expect.arrayContaining([...required]))
}

/** Waits until no operation or claim is left and all copies are the same. */
export function quiet(servers: readonly TestServer[]) {
  return until('no operation is left', WAIT_MS, async () => {
    const statuses = await Promise.all(servers.map(server => server.status()))
    const busy = servers.some(({ disk }) => {
      const copy = `${disk}/state/pool/state.json`
      const operation = existsSync(copy) && readFileSync(copy, 'utf8').includes('"ops/')
      return operation || existsSync(`${disk}/state/pool/claims.json`)
    })
    const connected = statuses.every(status => status.servers.every(each => each.connected))
    return !busy && connected && new Set(statuses.map(status => status.generation)).size === 1
  })
}
