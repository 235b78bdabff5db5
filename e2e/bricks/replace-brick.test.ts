/** Moves bricks between two servers under a running writer, and renames a volume. */

import { existsSync, readdirSync, statSync } from 'node:fs'
import { defaultAccess, longOnly, poolSkipReason, TestPool, type TestServer } from '@ashlar/testkit'
import { afterAll, beforeAll, describe, expect, test } from 'vitest'
import { blocksOf } from '../support/manual.ts'
import { startChurn } from '../support/churn.ts'

beforeAll(defaultAccess)

longOnly(describe.skipIf(poolSkipReason() !== undefined))('replace-brick in stages', () => {
  let pool: TestPool
  let one: TestServer
  let two: TestServer
  beforeAll(async () => {
    pool = await TestPool.create()
    ;[one, two] = (await pool.form(2)) as [TestServer, TestServer]
    for (const server of [one, two]) await server.sh('mkdir -p /data/brick1 /data/brick2 /mnt/a')
  })
  afterAll(() => pool?.[Symbol.asyncDispose]())

  const mount = (volume: string) => one.sh(`glusterfs -s server1 --volfile-id ${volume} /mnt/a`)

  test("follows the manual's examples on a distributed volume", async () => {
    await one.gluster('volume create gv0 server1:/data/brick1/gv0 server2:/data/brick1/gv0')
    await one.gluster('volume start gv0')
    await mount('gv0')
    const churn = startChurn(one, '/mnt/a', 'work')
    await churn.progress()
    const [move] = blocksOf('replacing#Move a brick', 'console')
    const [rename] = blocksOf('replacing#Rename a volume', 'console')
    const follow = async (block = '') => {
      for (const example of block.split(/^\$ /m).slice(1)) {
        const [command = '', ...lines] = example.split('\n')
        expect(await one.sh(command)).toMatch(
          new RegExp(`^${lines.join('\n').replace('…', '.+')}$`),
        )
      }
    }
    await follow(move)
    await churn.progress()
    expect(await churn.stop()).toEqual([])
    await one.sh('umount /mnt/a; rm -r /data/brick1/gv0')
    await follow(rename)
    await mount('archive')
    await churn.verify('/mnt/a')
    await one.sh('umount /mnt/a')
  })

  test('pauses, aborts and commits on a replicated volume', async () => {
    await one.gluster('volume create r replica 2 server1:/data/brick1/r server2:/data/brick1/r')
    await one.gluster('volume start r')
    await mount('r')
    const churn = startChurn(one, '/mnt/a', 'work')
    const move = 'volume replace-brick r server2:/data/brick1/r server1:/data/brick2/r'
    const refusal = async (words: string) => (await one.attempt(words)).err
    expect(await refusal(`${move} status`)).toContain('replace-brick not started')
    await one.sh('mkdir -m 711 /data/brick2/r; touch /data/brick2/r/mine')
    expect(await refusal(`${move} start force`)).toContain('is not empty')
    await one.sh('rm /data/brick2/r/mine')

    await one.gluster(`--wait ${move} start`)
    expect(await two.get('/jobs')).toMatchObject([{ kind: 'replace-brick', state: 'completed' }])
    expect(await refusal(`${move}x commit`)).toContain('Incorrect source or destination')
    expect(await refusal(`${move}x commit force`)).toContain('not yet committed')
    await one.gluster(`${move} pause`)
    expect(await two.gluster(`${move} status`)).toContain('Migration paused')
    expect(await refusal(`${move} commit`)).toContain('Migration is not complete')
    await two.gluster(`${move} abort`)
    expect(readdirSync(`${one.disk}/data/brick2/r`)).toEqual([])
    expect(statSync(`${one.disk}/data/brick2/r`).mode & 0o777).toBe(0o711)
    expect(await one.sh('getfattr -d -m - /data/brick2/r')).toBe('')

    await one.gluster(`--wait ${move.replace('replace', 'rebalance')} start`)
    await two.gluster(`${move} commit`)
    await churn.progress()
    expect(await churn.stop()).toEqual([])
    await one.healed('r')
    await churn.verify('/data/brick2/r')
    expect(await one.get('/jobs')).toEqual([])
    expect(existsSync(two.machine.path('/run/gluster/vols/r/server2-data-brick1-r.pid'))).toBe(
      false,
    )
  })
})
