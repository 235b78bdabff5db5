import { execFileSync, spawn } from 'node:child_process'
import { once } from 'node:events'
import { writeFileSync } from 'node:fs'
import { Privilege, systemClock } from '@ashlar/core'
import { rootSkipReason } from '@ashlar/testkit'
import { expect, onTestFinished, test } from 'vitest'
import { Opcode } from '../protocol/constants.ts'
import { Callers } from './callers.ts'
import type { FullBridgeOptions } from './options.ts'
import type { Request } from './request.ts'

const CALLERS = new URL('../../dist/bridge/callers.js', import.meta.url).href

test.skipIf(rootSkipReason('capabilities'))(
  "only root's mount passes on privileges, and only the caller's own",
  async () => {
    const caller = spawn(
      'setpriv',
      '--reuid=3000 --inh-caps=+chown --ambient-caps=+chown cat'.split(' '),
    )
    onTestFinished(() => void caller.stdin.end())
    caller.stdin.write('ready')
    await once(caller.stdout, 'data')
    const script = `const { Callers } = await import('${CALLERS}')
    const of = uid => new Callers(undefined, { gidTimeout: -1 })
      .ctx({ opcode: ${Opcode.SETATTR}, pid: ${caller.pid}, uid, gid: 0 }).privileges ?? null
    const found = { own: of(3000), borrowed: of(3001) }
    process.setuid(3000)
    process.stdout.write(JSON.stringify({ ...found, withoutRoot: of(3000) }))`
    const out = execFileSync(process.execPath, ['--input-type=module', '-e', script])
    const all = [[0, 0xffff_ffff]]
    expect(JSON.parse(String(out))).toEqual({
      own: { effective: Privilege.CHOWN, uids: all, gids: all },
      borrowed: null,
      withoutRoot: null,
    })
  },
)

test.skipIf(rootSkipReason('user namespaces'))(
  "a rootless overlay acts with the privileges of its namespace's root",
  async () => {
    const caller = spawn('unshare', ['--user', 'cat'], { uid: 3033, gid: 3033 })
    onTestFinished(() => void caller.stdin.end())
    caller.stdin.write('ready')
    await once(caller.stdout, 'data')
    for (const map of ['uid_map', 'gid_map'])
      writeFileSync(`/proc/${caller.pid}/${map}`, '0 1500 1\n1 3000 100\n')
    const callers = new Callers(systemClock, { gidTimeout: 300 } as FullBridgeOptions)
    const of = (uid: number) =>
      callers.ctx({ opcode: Opcode.LOOKUP, pid: caller.pid, uid, gid: uid } as Request).privileges
    const ids = [
      [1500, 1],
      [3000, 100],
    ]
    expect(of(1500)).toEqual({ effective: 15, uids: ids, gids: ids })
    expect([of(3033), of(3034), of(4000)]).toEqual([undefined, undefined, undefined])
  },
)
