/** A mount and a program of the library change directories while they cannot fetch the volfile of add-brick. */

import { fileURLToPath } from 'node:url'
import { poolSkipReason, TestPool, until, WAIT_MS } from '@ashlar/testkit'
import { expect, test } from 'vitest'

const LIBRARY = fileURLToPath(new URL('../../packages/client/dist/index.js', import.meta.url))
const PROGRAM = `
import { existsSync, writeFileSync } from 'node:fs'
import { setTimeout } from 'node:timers/promises'
import { connect } from '${LIBRARY}'
const volume = await connect({ server: 'server1', volume: 'gv0' })
writeFileSync('/run/connected', '')
while (!existsSync('/run/go')) await setTimeout(50)
await Promise.all([volume.rename('/c', '/c2'), volume.rmdir('/d')])
await volume.unmount()`
const CUT = `nft 'table ip late { chain late { type filter hook input priority 0; tcp sport 24007 drop; }; }'`

test.skipIf(poolSkipReason() !== undefined)(
  'a late client renames and removes directories on the new subvolume too',
  async () => {
    await using pool = await TestPool.create()
    const [server, client] = [pool.server(1), pool.server(2)]
    await Promise.all([server.boot(), client.powerOn()])
    await server.gluster('volume create gv0 server1:/data/old force')
    await server.gluster('volume start gv0')
    await client.mount('gv0')
    await client.sh('mkdir -p /mnt/{a,b,c,d,sub}; touch /mnt/sub/file')
    const program = client.machine.succeed(
      process.execPath,
      ['--input-type=module', '-e', PROGRAM],
      { timeoutMs: 150_000 },
    )
    await until('the program connects', WAIT_MS, () =>
      client.sh('test -e /run/connected').then(() => true),
    )
    await client.sh(CUT)
    await server.gluster('volume add-brick gv0 server1:/data/new force')
    expect(await server.sh('ls /data/new')).toBe('a\nb\nc\nd\nsub\n')

    await client.sh('mv /mnt/sub/file /mnt/sub/renamed')
    const calls = client.sh('touch /run/go; mv /mnt/a /mnt/a2; rmdir /mnt/b')
    await until('the mount waits', WAIT_MS, () =>
      client.sh('grep -q request_wait_answer /proc/$(pgrep -x mv)/wchan').then(() => true),
    )
    await client.sh('nft delete table ip late')
    await Promise.all([calls, program])
    expect(await server.sh('ls /data/new')).toBe('a2\nc2\nsub\n')
    expect(await server.sh('ls /data/old')).toBe('a2\nc2\nsub\n')
  },
)

test.skipIf(poolSkipReason() !== undefined)(
  'a late mount waits for the files that have migrated',
  async () => {
    await using pool = await TestPool.create()
    const [server, client] = [pool.server(1), pool.server(2)]
    await Promise.all([server.boot(), client.powerOn()])
    await server.gluster('volume create gv0 server1:/data/old force')
    await server.gluster('volume start gv0')
    await client.mount('gv0')
    await client.sh('mkdir /mnt/d; for i in $(seq 20); do echo old > /mnt/d/$i; done')
    await client.sh(CUT)
    await server.gluster('volume add-brick gv0 server1:/data/new force')
    await server.gluster('--wait volume rebalance gv0 start force')
    expect(await server.sh('ls /data/new/d')).not.toBe('')

    const appends = client.sh('echo new | tee -a $(seq -f /mnt/d/%g 20) > /dev/null')
    await until('the mount waits', WAIT_MS, () =>
      client
        .sh('for i in 1 2 3; do grep -q request_wait_answer /proc/$(pgrep -x tee)/wchan; done')
        .then(() => true),
    )
    await client.sh('nft delete table ip late')
    await appends
    expect(await server.sh('cat /data/{old,new}/d/*')).toBe('old\nnew\n'.repeat(20))
  },
)
