/** glusterd is killed at the steps of a command. The command must end up finished or undone. */

import { existsSync, readFileSync } from 'node:fs'
import { poolSkipReason, TestPool, type TestServer, until, WAIT_MS } from '@ashlar/testkit'
import { describe, expect, test } from 'vitest'
import { atCrashPoints, boot, quiet } from '../support/crash-points.ts'

/** Waits until the two servers agree on whether `other` is a member, and returns that. */
async function membership(member: TestServer, other: TestServer, others: number) {
  type Peers = { state: number; connected: boolean }[]
  const { joined } = await until('both agree', WAIT_MS, async () => {
    const [here, there] = [await member.get<Peers>('/peers'), await other.get<Peers>('/peers')]
    if ([...here, ...there].some(peer => peer.state !== 3 || !peer.connected)) return false
    if (here.length === others + 1 && there.length === others + 1) return { joined: true }
    const alone = (await other.status()).store === 'files'
    const dissolved = others > 0 || (await member.status()).store === 'files'
    return here.length === others && alone && dissolved && { joined: false }
  })
  return joined
}

describe.skipIf(poolSkipReason() !== undefined)('a crash of glusterd', { timeout: 900_000 }, () => {
  test.each([1, 2])('on server%i during the first probe', async victim => {
    await using pool = await TestPool.create()
    const [first, second] = await boot(pool, 2)
    await atCrashPoints(
      pool.server(victim),
      ['finished', 'undone'],
      () => first.attempt('peer probe server2'),
      async () => {
        if (!(await membership(first, second, 0))) return 'undone'
        await first.gluster('peer detach server2')
        return 'finished'
      },
    )
  })

  test.each([1, 3])('on server%i during the detach of a voter', async victim => {
    await using pool = await TestPool.create()
    const [first, , third] = await boot(pool, 3)
    await first.gluster('peer probe server2')
    const join = async () => {
      await first.gluster('peer probe server3')
      await first.settled(3, 3)
    }
    await join()
    await atCrashPoints(
      pool.server(victim),
      ['finished'],
      () => first.attempt('peer detach server3'),
      async () => {
        if (await membership(first, third, 1)) return 'undone'
        await first.settled(2, 1)
        await join()
        return 'finished'
      },
    )
  })

  test.each([1, 2])('on server%i during create', async victim => {
    await using pool = await TestPool.create()
    const [first, second] = await boot(pool, 2)
    await first.gluster('peer probe server2')
    const create = (run: number) =>
      `volume create v${run} replica 2 server1:/data/v${run} server2:/data/v${run}`
    await atCrashPoints(
      pool.server(victim),
      ['finished', 'undone'],
      run => first.attempt(create(run)),
      async run => {
        await quiet([first, second])
        const listed = (await second.gluster('volume list')).split('\n').includes(`v${run}`)
        const directories = [first, second].map(({ disk }) => existsSync(`${disk}/data/v${run}`))
        expect(directories).toEqual([listed, listed])
        if (!listed) await first.gluster(create(run))
        return listed ? 'finished' : 'undone'
      },
    )
  })

  test.each([
    { servers: 1, victim: 1 },
    { servers: 2, victim: 1 },
    { servers: 2, victim: 2 },
  ])('on server$victim of $servers during replace-brick', async ({ servers: count, victim }) => {
    await using pool = await TestPool.create()
    const servers = await boot(pool, count)
    const [first, host] = [pool.server(1), pool.server(count)]
    if (count > 1) await first.gluster('peer probe server2')
    let current = '/data/b0'
    await first.gluster(
      `volume create gv0 replica 2 ${host.name}:${current} server1:/data/other force`,
    )
    await first.gluster('volume start gv0')
    await first.sh(
      'glusterfs -s server1 --volfile-id gv0 /mnt; mkdir /mnt/d; echo kept > /mnt/d/f; sync /mnt/d/f',
    )
    await atCrashPoints(
      pool.server(victim),
      ['finished', 'undone'],
      run =>
        first.attempt(
          `volume replace-brick gv0 ${host.name}:${current} ${host.name}:/data/b${run} commit force`,
        ),
      async run => {
        await quiet(servers)
        const { bricks } = await first.get<{ bricks: { path: string }[] }>('/volumes/gv0')
        const finished = bricks[0]?.path === `/data/b${run}`
        if (finished) current = `/data/b${run}`
        else expect(existsSync(`${host.disk}/data/b${run}`)).toBe(false)
        await until('both bricks run', WAIT_MS, async () =>
          (await first.online('gv0')).every(Boolean),
        )
        await first.healed('gv0')
        expect(readFileSync(`${host.disk}${current}/d/f`, 'utf8')).toBe('kept\n')
        expect(await first.sh('cat /mnt/d/f')).toBe('kept\n')
        expect(Number(await host.sh("pgrep -fc -- '--brick-name /data/[b]'"))).toBe(1)
        return finished ? 'finished' : 'undone'
      },
    )
  })
})
