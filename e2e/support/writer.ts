/** A program that writes to a mount of a TestPool while servers fail, and what it was acknowledged. */

import { existsSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { type TestServer, until, WAIT_MS } from '@ashlar/testkit'

export function startWriter(
  client: TestServer,
  directory = '/mnt',
  { pauseMs = 30, timeoutMs = 600_000 } = {},
) {
  const [log, stop] = [join(client.disk, 'writer.log'), join(client.disk, 'writer.stop')]
  writeFileSync(log, '')
  const done = client.machine.script(
    `node e2e/support/writer.mjs ${directory} ${log} ${stop} ${pauseMs}`,
    {
      timeoutMs,
    },
  )
  // A failed test powers the client off under the writer.
  done.catch(() => undefined)
  const lines = () => readFileSync(log, 'utf8').split('\n').slice(0, -1)
  const acknowledged = () => lines().filter(line => !line.startsWith('error'))
  return {
    /** Waits for some more acknowledged files. */
    async progress() {
      const before = acknowledged().length
      await until('the writer makes progress', WAIT_MS, () => acknowledged().length >= before + 5)
    },
    async stop() {
      writeFileSync(stop, '')
      const slowestMs = Number(await done)
      return {
        slowestMs,
        names: acknowledged(),
        errors: lines().filter(line => line.startsWith('error')),
      }
    },
  }
}

/** The files that a brick lacks or has with wrong content. `brick` is relative to the server's disk. */
export function damagedFiles(server: TestServer, brick: string, names: readonly string[]) {
  return names.filter(name => {
    const file = join(server.disk, brick, name)
    return !existsSync(file) || readFileSync(file, 'utf8') !== name.repeat(1000)
  })
}
