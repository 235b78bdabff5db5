/** What signals do to programs whose calls wait for an absent brick. */

import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { constants } from 'node:fs'
import * as fs from 'node:fs/promises'
import { createInterface } from 'node:readline'
import { BEFORE_FALLBACK_MS, until, WAIT_MS, within } from '@ashlar/testkit'
import { expect, test } from 'vitest'
import { obstacle } from '../support/mounted.ts'
import { startSite } from '../support/snapshot-site.ts'

/** Opens the file, and runs `code` after a line of input. */
async function program(path: string, flags: number, code: string) {
  const text = `import os, signal, sys, threading, time
fd = os.open(sys.argv[1], ${flags}); print('open'); input()
${code}`
  const child = spawn('python3', ['-uc', text, path], { stdio: ['pipe', 'pipe', 'inherit'] })
  const exited = once(child, 'exit')
  const lines = createInterface(child.stdout)[Symbol.asyncIterator]()
  const line = async () => (await lines.next()).value
  await line()
  const waits = async () =>
    /fuse|request_wait/.test(await fs.readFile(`/proc/${child.pid}/wchan`, 'utf8'))
  return { child, exited, line, waits, go: () => child.stdin.write('\n') }
}

test.skipIf(obstacle !== undefined)(
  'a signal ends a wait if it ends the program, and otherwise fails no call',
  { timeout: 300_000 },
  async () => {
    await using site = await startSite()
    const { cluster, run } = site
    await cluster.volume('gv0', 3, {}, ['disperse', '3'])
    await run('volume heal gv0 disable')
    const { path } = await cluster.mount('gv0')
    const names = ['handled', 'INT', 'KILL', 'ALRM']
    await site.kill(1)
    for (const name of names) await fs.writeFile(`${path}/${name}`, 'old', { flush: true })
    await run('volume start gv0 force')
    await until('the mount has all bricks', WAIT_MS, async () =>
      /^childs_up = 3/m.test(
        await fs.readFile(`${path}/.meta/graphs/active/gv0-disperse-0/private`, 'utf8'),
      ),
    )

    const { O_RDWR, O_SYNC } = constants
    const write = "os.pwrite(fd, b'new', 0)"
    const handler = "signal.signal(signal.SIGINT, lambda *_: print('handled'))"
    // Write-behind acknowledges the write. The program's exit then waits for it, without that thread.
    const behind = `t = threading.Thread(target=lambda: ${write}); t.start(); t.join(); print('written'); time.sleep(600)`
    const [handled, interrupted, killed, alarmed] = await Promise.all([
      program(`${path}/handled`, O_RDWR | O_SYNC, `${handler}; print(${write})`),
      program(
        `${path}/INT`,
        O_RDWR | O_SYNC,
        `signal.signal(signal.SIGINT, signal.SIG_DFL); ${write}`,
      ),
      program(`${path}/KILL`, O_RDWR, behind),
      program(`${path}/ALRM`, O_RDWR, behind),
    ])
    await site.kill(2)
    for (const each of [handled, interrupted, killed, alarmed]) each.go()
    for (const each of [handled, interrupted]) {
      await until('the write waits', WAIT_MS, each.waits)
      each.child.kill('SIGINT')
    }
    for (const [each, signal] of [
      [killed, 'SIGKILL'],
      [alarmed, 'SIGALRM'],
    ] as const) {
      expect(await each.line()).toBe('written')
      each.child.kill(signal)
    }
    const ends = Promise.all([interrupted, killed, alarmed].map(({ exited }) => exited))
    expect(
      (await within('the programs exit', BEFORE_FALLBACK_MS, ends)).map(([, signal]) => signal),
    ).toEqual(['SIGINT', 'SIGKILL', 'SIGALRM'])

    expect(await handled.waits()).toBe(true)
    await run('volume start gv0 force')
    expect([await handled.line(), await handled.line()]).toEqual(['handled', '3'])
    expect(await fs.readFile(`${path}/handled`, 'utf8')).toBe('new')
  },
)
