// Programs whose paths cannot be written, as without root: they say what to do, and end.
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { type Outcome, run, WAIT_MS } from '@ashlar/testkit'
import { afterAll, expect, test } from 'vitest'

const BIN = fileURLToPath(new URL('../../bin', import.meta.url))
/** No user can make anything below it. */
const NOWHERE = '/dev/null/folder'

const folder = mkdtempSync(join(tmpdir(), 'ashlar-unwritable-'))
afterAll(() => rmSync(folder, { recursive: true, force: true }))

function start(words: readonly string[], moved: NodeJS.ProcessEnv): Promise<Outcome> {
  const [program, ...rest] = words as [string, ...string[]]
  const env = {
    ...process.env,
    ASHLAR_WORKDIR: join(folder, 'work'),
    ASHLAR_RUNDIR: join(folder, 'run'),
    ASHLAR_LOGDIR: join(folder, 'log'),
    ASHLAR_PORT: '0',
    ...moved,
  }
  return run(join(BIN, program), rest, { env, timeoutMs: WAIT_MS })
}

test.each([
  ['mount.glusterfs', 'localhost:/gv0', folder],
  ['glusterfs', '--volfile-server=localhost', '--volfile-id=gv0', folder],
  ['glusterd'],
  ['glusterd', '--no-daemon'],
])('a log that cannot be written: %s', async (...words) => {
  const { status, err } = await start(words, { ASHLAR_LOGDIR: NOWHERE })
  expect(status).toBe(1)
  const [first, ...rest] = err.trim().split('\n')
  expect(first).toMatch(
    /^glusterf?[sd]: the log \/dev\/null\/folder\/.*\.log cannot be written: Not a directory\. .*--log-file.*ASHLAR_LOGDIR$/,
  )
  expect(rest).toEqual(words[0] === 'mount.glusterfs' ? ['Mount failed.'] : [])
})

test.each([[['glusterd']], [['glusterd', '--no-daemon']]])(
  '%s exits when it cannot create its socket',
  async words => {
    const { status, err } = await start(words, { ASHLAR_API_SOCKET: `${NOWHERE}/socket` })
    expect(status).toBe(1)
    expect(err).toMatch(/^glusterd: ENOTDIR.*\n$/)
  },
)
