/** Every command of GlusterFS's classic overview, as typed there, on a pool of two. */

import { defaultAccess, poolSkipReason, TestPool, type TestServer } from '@ashlar/testkit'
import { afterAll, beforeAll, describe, expect, test } from 'vitest'

beforeAll(defaultAccess)

const brick = (server: number, disk: number) => `server${server}:/data/brick${disk}/gv0`

describe.skipIf(poolSkipReason() !== undefined)('the commands of the overview', () => {
  let pool: TestPool
  let one: TestServer
  let two: TestServer
  beforeAll(async () => {
    pool = await TestPool.create()
    ;[one, two] = [pool.server(1), pool.server(2)]
    await Promise.all([one.boot(), two.boot()])
    for (const server of [one, two]) await server.sh('mkdir -p /data/brick{1,2,3,4} /data/logs')
  })
  afterAll(() => pool?.[Symbol.asyncDispose]())

  test('all work, and the help lists them', async () => {
    const used = new Set<string>()
    const run = async (words: string, expected: string, server = one) => {
      used.add(/(volume|peer) (log )?\S+/.exec(words)?.[0] ?? words)
      expect(await server.gluster(words), words).toContain(expected)
    }
    const sums = (volume: string, prepare = '') =>
      one.sh(`glusterfs -s server1 --volfile-id ${volume} /mnt
        (cd /mnt; ${prepare} md5sum copy-*); umount /mnt`)

    await run('peer probe server2', 'success')
    await run('peer probe server1', 'already in peer list', two)
    await run('peer status', 'Peer in Cluster (Connected)')
    await run(`volume create gv0 replica 2 ${brick(1, 1)} ${brick(2, 1)}`, 'success')
    await run('volume start gv0', 'success')
    await run('volume info', 'Type: Replicate')
    await run('volume info all', 'Status: Started')
    await run('volume set gv0 performance.cache-size 256MB', 'success')
    await run('volume info gv0', 'performance.cache-size: 256MB', two)
    const written = await sums('gv0', 'for n in $(seq 40); do seq $n 999 > copy-$n; done;')

    await run('volume log locate gv0', 'log file location')
    await run(`volume log filename gv0 ${brick(2, 1)} /data/logs`, 'success')
    await run(`volume log locate gv0 ${brick(2, 1)}`, '/data/logs')
    await run('volume log rotate gv0', 'success')

    const added = `${brick(1, 2)} ${brick(2, 2)}`
    await run(`volume add-brick gv0 ${added}`, 'success')
    await run('volume rebalance gv0 start', 'success')
    await run('volume rebalance gv0 stop', 'success')
    await run('--wait volume rebalance gv0 start', 'completed')
    await run('volume rebalance gv0 status', 'completed')
    await run(`--wait volume remove-brick gv0 ${added} start`, 'completed')
    await run(`volume remove-brick gv0 ${added} commit`, 'success')

    const first = `gv0 ${brick(1, 1)} ${brick(1, 3)}`
    await run(`volume replace-brick ${first} start`, 'started successfully')
    await run(`volume replace-brick ${first} pause`, 'paused successfully')
    await run(`volume replace-brick ${first} abort`, 'aborted successfully')
    const hint = async (words: string) => (await one.attempt(words)).err
    expect(await hint(`volume rebalance-brick ${first} start`)).toContain(`${first} commit`)
    await run('volume rebalance gv0 stop', 'success')
    await run(`volume replace-brick ${first} status`, 'Migration paused')
    expect(await hint('volume rebalance gv0 status')).toContain(`${first} start`)
    await run(`volume rebalance-brick ${first} start`, 'started successfully')
    await run('--wait volume rebalance gv0 status', 'completed')
    expect(await hint('volume rebalance gv0 status')).toContain(`${first} commit`)
    await run(`volume replace-brick ${first} status`, 'Migration complete')
    await run(`volume replace-brick ${first} commit`, 'commit successful')

    await run('volume stop gv0', 'success')
    await run('volume rename gv0 gv1', 'success')
    await run('volume start gv1', 'success')
    expect(await sums('gv1')).toBe(written)
    await run('volume stop gv1 force', 'success')
    await run('volume delete gv1', 'success')
    const striped = `stripe 2 transport tcp ${brick(1, 4)} ${brick(2, 4)}`
    await run(`volume create gv2 ${striped}`, 'success')
    await run('volume delete gv2', 'success')
    await run('peer detach server2', 'success')

    const help = (await one.gluster('volume help')) + (await one.gluster('peer help'))
    for (const command of [...used, 'volume help', 'peer help']) expect(help).toContain(command)
  }, 300_000)
})
