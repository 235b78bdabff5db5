/** A program that holds a file's lock on a mount of a TestPool and writes under it, and a rival for that lock. */

import { mkdtempSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { type TestServer, until, WAIT_MS } from '@ashlar/testkit'
import { expect } from 'vitest'

/** `rivalPath` names the same file, possibly on another mount. */
export async function startLockHolder(
  client: TestServer,
  path: string,
  { rivalPath = path, timeoutMs = 600_000 } = {},
) {
  const home = mkdtempSync(join(client.disk, 'lock-'))
  const [log, stop] = [join(home, 'log'), join(home, 'stop')]
  writeFileSync(log, '')
  // A write fails once the lock is lost. Each round logs its errors, and the rival's exit status.
  const done = client.machine.script(
    `exec 9> ${path}; flock 9; set +e
    until [ -e ${stop} ]; do
      printf x | dd conv=fsync status=none >&9
      flock -n -E 9 ${rivalPath} true 9>&-; echo "rival: $?"
      sleep 2
    done &> ${log}`,
    { timeoutMs },
  )
  // A failed test powers the client off under the program.
  done.catch(() => undefined)
  const lines = () => readFileSync(log, 'utf8').split('\n').slice(0, -1)
  const expectHeld = () => expect(new Set(lines()), path).toEqual(new Set(['rival: 9']))
  async function progress() {
    const before = lines().length
    await until(`the holder of ${path} makes progress`, WAIT_MS, () => lines().length > before + 1)
    expectHeld()
  }
  await progress()
  return {
    progress,
    /** The rival then gets the lock, and reads every write. */
    async stop() {
      writeFileSync(stop, '')
      await done
      expectHeld()
      expect(await client.sh(`flock ${rivalPath} cat ${rivalPath}`)).toBe(
        'x'.repeat(lines().length),
      )
    },
  }
}
