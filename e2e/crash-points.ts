/** Kills glusterd at each step of a command, with crash-point.mjs. */

import { existsSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { type TestPool, type TestServer, until, WAIT_MS } from '@ashlar/testkit'
import { expect } from 'vitest'

const WITH_CRASH_POINT = 'NODE_OPTIONS="--import $PWD/e2e/crash-point.mjs"'

export async function boot(pool: TestPool, count: number) {
  const servers = Array.from({ length: count }, (_, n) => pool.server(n + 1))
  await Promise.all(servers.map(server => server.powerOn()))
  await Promise.all(servers.map(server => server.startGlusterd('', WITH_CRASH_POINT)))
  return servers as [TestServer, TestServer, TestServer]
}

/**
 * Runs `command` with the victim's crash point at 1, 2, … until it passes them all. `check` runs
 * after each restart and must restore the starting state. Returns what the checks returned.
 */
export async function atEveryStep(
  victim: TestServer,
  command: (step: number) => Promise<unknown>,
  check: (step: number) => Promise<'finished' | 'undone'>,
) {
  const countdown = victim.machine.path('/run/crash-point')
  const outcomes = new Set<string>()
  for (let step = 1; ; step++) {
    writeFileSync(countdown, String(step))
    await command(step)
    const crashed = !existsSync(countdown)
    rmSync(countdown, { force: true })
    if (crashed) await victim.startGlusterd('', WITH_CRASH_POINT)
    const outcome = await check(step)
    if (crashed) outcomes.add(outcome)
    else {
      expect(outcome).toBe('finished')
      return [...outcomes].toSorted()
    }
  }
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
