// The other tests run on this machine's kernel. FUSE differs between kernels in its caches and its
// features, so these boot Debian's kernels in an emulator and run the server and its mounts there.
import { readFileSync } from 'node:fs'
import { skipReason } from '@ashlar/testkit'
import { afterAll, beforeAll, describe, expect, test } from 'vitest'
import { Guest, guestObstacle } from '../support/kernels/guest.ts'

const README = readFileSync(new URL('../../README.md', import.meta.url), 'utf8')
const MAIN_JOB = /^## A server$[^]*?^```sh\n([^]*?)^```$/m.exec(README)[1]
const CHECK = 'python3 e2e/support/kernels/checks.py'
const PJDFSTEST = process.env['ASHLAR_PJDFSTEST']
/** The first test of each call checks its success and the times that it sets. The others check errors. */
const CALLS = process.env['ASHLAR_PJDFSTEST_FILES']?.split(',') ?? [
  ...['mkdir', 'mkfifo', 'mknod', 'open', 'rmdir', 'symlink', 'truncate', 'ftruncate'].map(
    call => `${call}/00.t`,
  ),
  'posix_fallocate',
  'utimensat',
]
/** The emulator is about twenty times as slow as the machine. */
const STEP_MS = 900_000

const obstacle = skipReason("Debian's kernels", await guestObstacle())
if (PJDFSTEST === undefined)
  process.stderr.write("no pjdfstest on Debian's kernels: ASHLAR_PJDFSTEST is not set\n")

describe.skipIf(obstacle !== undefined).each([
  ['bookworm', '6.1'],
  ['trixie', '6.12'],
])('the kernel of Debian %s, Linux %s', { timeout: STEP_MS }, (suite, version) => {
  let guest: Guest
  beforeAll(async () => {
    guest = await Guest.start(suite)
    await guest.ready()
    expect(await guest.sh('uname -r')).toContain(`${version}.`)
  }, 2 * STEP_MS)
  afterAll(() => guest?.[Symbol.asyncDispose]())

  test("runs the README's commands for a server", async () => {
    const output = await guest.sh(`${MAIN_JOB}\ndiff -r docs /mnt/docs; umount /mnt`)
    expect(output).toContain('performance.cache-size: 256MB')
  })

  describe('with two mounts of that volume', () => {
    beforeAll(
      () =>
        guest.sh(`
mkdir /mnt/a /mnt/b
mount -t glusterfs -o recover server1:/gv0 /mnt/a
mount -t glusterfs server1:/gv0 /mnt/b`),
      STEP_MS,
    )

    // The program has the assertions, and prints the name of each check that holds.
    test.each([
      ['coherence', 'shows each change of one mount on the other'],
      ['locks', 'keeps counters and a database right under locks'],
      ['appends', 'loses no append'],
      ['handover', 'keeps locks, mappings and deleted files in a handover'],
      ['recover', 'restarts a killed mount, and tells the programs that have lost something'],
    ])('%s: %s', async name => {
      expect(await guest.sh(`${CHECK} ${name} /mnt/a /mnt/b`)).toContain(`${name} holds`)
    })

    test.skipIf(PJDFSTEST === undefined)('passes a part of pjdfstest', async () => {
      const files = CALLS.map(each => `${PJDFSTEST}/tests/${each}`).join(' ')
      const output = await guest.sh(`mkdir /mnt/b/posix; cd /mnt/b/posix; prove -r ${files}`)
      expect(output).toContain('All tests successful')
    })
  })
})
