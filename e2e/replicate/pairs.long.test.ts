/** Two servers with replica 2 and default options reboot in turn, or one of them never returns. */

import { poolSkipReason, TestPool, until, WAIT_MS } from '@ashlar/testkit'
import { describe, expect, test } from 'vitest'

async function start(pool, setUp = []) {
  const [one, two] = await pool.form(2)
  await one.gluster('volume create gv0 replica 2 server{1,2}:/data/gv0 force')
  for (const words of setUp) await one.gluster(words)
  await one.gluster('volume start gv0')
  return { one, two }
}

const problemsOf = async server => (await server.get('/inventory/pool')).health.problems
const waitOf = server =>
  until('the brick waits for its partner', WAIT_MS, async () =>
    (await problemsOf(server)).find(({ code }) => code === 'BRICK_AWAITS_PARTNER'),
  )

describe.skipIf(poolSkipReason() !== undefined)('a pair', { timeout: 300_000 }, () => {
  test('serves no stale file, names the remedy, and fails over in both directions', async () => {
    await using pool = await TestPool.create()
    const { one, two } = await start(pool)
    const client = await pool.client('gv0')
    const write = text => client.sh(`echo ${text} > /mnt/f; sync /mnt/f`)
    await write('old')
    expect(await one.gluster('volume status gv0 client-list')).not.toContain('partner')
    await two.shutDown()
    await write('new')
    await one.shutDown()
    await two.boot()

    await waitOf(two)
    const health = await two.attempt('pool health')
    expect(health.out).toContain('may be stale, and admits no client until it reaches server1')
    expect(health.out).toContain('gluster volume serve-alone gv0 server2:/data/gv0')
    await expect(client.sh('cat /mnt/f')).rejects.toThrow(/not connected/)

    await one.boot()
    expect(await until('the file', WAIT_MS, () => client.sh('cat /mnt/f'))).toBe('new\n')
    await one.healed('gv0')
    await one.shutDown()
    await write('newer')
    await two.shutDown()
    await two.boot()
    expect(await until('the file', WAIT_MS, () => client.sh('cat /mnt/f'))).toBe('newer\n')
  })

  test('serves from the survivor after `serve-alone`', async () => {
    await using pool = await TestPool.create()
    const { one, two } = await start(pool)
    await (await pool.client('gv0')).sh('echo old > /mnt/f; sync /mnt/f')
    await two.shutDown()
    await one.shutDown()
    await two.boot()
    await waitOf(two)

    const refused = words => two.attempt(`volume serve-alone ${words}`)
    expect((await refused('gv0 server2:/data/other')).err).toContain('No brick')
    expect((await refused('gv0 server1:/data/gv0')).err).toContain('does not reply')
    await two.sh('echo n | gluster volume serve-alone gv0 server2:/data/gv0')
    await waitOf(two)

    const command = 'volume serve-alone gv0 server2:/data/gv0'
    expect(await two.gluster(command)).toBe('volume serve-alone: success\n')
    expect(await two.gluster(`${command} --xml`)).toContain('<brick>server2:/data/gv0</brick>')
    expect(JSON.parse(await two.gluster(`${command} --json`)).volume).toBe('gv0')
    const client = await pool.client('gv0', { from: 'server2' })
    expect(await client.sh('cat /mnt/f')).toBe('old\n')
    expect((await problemsOf(two)).map(({ code }) => code)).not.toContain('BRICK_AWAITS_PARTNER')
  })

  test('names `serve-alone` if the survivor waits for the brick that is to be replaced', async () => {
    await using pool = await TestPool.create()
    const { one, two } = await start(pool)
    await (await pool.client('gv0')).sh('echo old > /mnt/f; sync /mnt/f')
    await two.shutDown()
    await one.shutDown()
    await one.powerOn()
    await one.sh('mv /data/gv0 /data/lost')
    await Promise.all([one.startGlusterd(), two.boot()])
    await two.settled(2, 1)
    await waitOf(two)

    const replace = 'volume replace-brick gv0 server1:/data/gv0 server1:/data/new commit force'
    expect((await two.attempt(replace)).err).toContain("run 'gluster volume serve-alone'")
    await two.gluster('volume serve-alone gv0 server2:/data/gv0')
    await two.gluster(replace)
    expect(await until('the heal', WAIT_MS, () => one.sh('grep old /data/new/f'))).toBe('old\n')
  })

  test.each([
    ['a secure volume', 'volume secure gv0 on'],
    ['shared brick processes', 'volume set all cluster.brick-multiplex on'],
  ])('finds its partner with %s', async (_, words) => {
    await using pool = await TestPool.create()
    const { one, two } = await start(pool, [words])
    await one.gluster('client create app gv0 > /run/app.pem')
    await one.mount('gv0', { flags: '--credentials /run/app.pem' })
    await one.sh('echo one > /mnt/f; sync /mnt/f')
    await two.shutDown()
    await one.sh('echo two > /mnt/f; sync /mnt/f')
    await two.boot()
    await one.healed('gv0')
    expect(await two.sh('cat /data/gv0/f')).toBe('two\n')
  })
})
