/** Runs churn.mjs on a mount of a TestPool, and checks its files afterwards. */

import { rmSync, statSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { type TestServer, until, WAIT_MS } from '@ashlar/testkit'
import { expect } from 'vitest'

export function startChurn(
  client: TestServer,
  mount: string,
  name: string,
  { pauseMs = 20, timeoutMs = 600_000 } = {},
) {
  const [stop, counter] = [join(client.disk, `${name}.stop`), join(client.disk, `${name}.count`)]
  rmSync(stop, { force: true })
  writeFileSync(counter, '')
  const done = client.machine.script(
    `node e2e/support/churn.mjs ${mount}/${name} ${stop} ${counter} ${pauseMs}`,
    {
      timeoutMs,
    },
  )
  // A failed test powers the client off under the program.
  done.catch(() => undefined)
  let sums: Record<string, string> = {}
  return {
    async progress() {
      const before = statSync(counter).size
      await until(`${name} makes progress`, WAIT_MS, () => statSync(counter).size >= before + 6)
    },
    /** Returns the errors that the program saw. */
    async stop(): Promise<string[]> {
      writeFileSync(stop, '')
      const result = JSON.parse(await done)
      sums = result.sums
      return result.errors
    },
    async verify(through: string) {
      const names = Object.keys(sums)
      expect(names.length).toBeGreaterThan(3)
      const lines = await client.sh(`cd ${through}/${name}; md5sum ${names.join(' ')}`)
      expect(lines).toBe(names.map(each => `${sums[each]}  ${each}\n`).join(''))
    },
  }
}
