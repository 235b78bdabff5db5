/** Disks that are mounted in the wrong place, and mounts that still use a replaced brick. */

import { renameSync, rmSync } from 'node:fs'
import { readFile, writeFile } from 'node:fs/promises'
import { Cluster, poolSkipReason, TestPool, until, WAIT_MS } from '@ashlar/testkit'
import { afterAll, beforeAll, describe, expect, it } from 'vitest'
import { obstacle } from '../support/mounted.ts'

const TEST_MS = 300_000
const TEXT = Array.from({ length: 2000 }, (_, n) => n).join()

function swap(one: string, other: string): void {
  renameSync(one, `${one}.swapped`)
  renameSync(other, one)
  renameSync(`${one}.swapped`, other)
}

describe.skipIf(obstacle !== undefined)('a disk in the wrong place', { timeout: TEST_MS }, () => {
  let cluster: Cluster
  const run = (words: string) => cluster.command(...words.split(' '))
  const named = (path: string) => `${cluster.host}:${path}`

  beforeAll(async () => {
    cluster = await Cluster.start()
  }, TEST_MS)
  afterAll(() => cluster[Symbol.asyncDispose](), TEST_MS)

  /** The stopped volume starts only while the two directories are in their places. */
  async function expectGuarded(volume: string, one: string, other: string, reason = 'belongs at') {
    swap(one, other)
    await expect(run(`volume start ${volume}`)).rejects.toThrow(reason)
    swap(one, other)
    await run(`volume start ${volume}`)
  }

  it('stays offline even with force, and the other fragments give the right data', async () => {
    await cluster.volume('ec', 5, {}, ['disperse', '5', 'redundancy', '2'])
    const [one, other] = [cluster.brickPath('ec', 1), cluster.brickPath('ec', 4)]
    const mount = await cluster.mount('ec')
    await writeFile(`${mount.path}/file`, TEXT, { flush: true })
    await mount.unmount()
    await run('volume stop ec')
    swap(one, other)
    const reason = `The disk at ${named(one)} belongs at ${named(other)}.`
    await expect(run('volume start ec')).rejects.toThrow(reason)
    const { out, err } = await cluster.gluster('volume', 'start', 'ec', 'force')
    expect(out + err).toContain('belongs at')
    expect(await run('volume status ec detail')).toContain(reason)
    await until('the health', WAIT_MS, async () =>
      (await cluster.gluster('pool', 'health')).out.includes(reason),
    )
    expect([1, 4].map(n => cluster.brickPid('ec', n))).toEqual([undefined, undefined])
    expect(await readFile(`${(await cluster.mount('ec')).path}/file`, 'utf8')).toBe(TEXT)
    swap(one, other)
    await run('volume start ec force')
    await run('volume stop ec')
  })

  it('is noticed after an upgrade, a removal, a restore, a clone and a rename', async () => {
    await cluster.volume('dist', 3)
    const path = (n: number) => cluster.brickPath('dist', n)
    await run('volume stop dist')
    for (const n of [1, 2, 3]) rmSync(`${path(n)}/.glusterfs/place.json`)
    await run('volume start dist')
    await run(`volume remove-brick dist ${named(path(1))} force`)
    await run('snapshot create snap dist no-timestamp')
    await run('volume stop dist')
    swap(path(2), path(3))
    for (const words of ['restore snap', 'clone twin snap'])
      await expect(run(`snapshot ${words}`), words).rejects.toThrow('belongs at')
    await expect(run('snapshot activate snap')).rejects.toThrow('cannot be served')
    swap(path(2), path(3))
    await run('snapshot clone twin snap')
    await expectGuarded('twin', `${path(2)}-twin`, `${path(3)}-twin`)
    await run('snapshot restore snap')
    await run('volume rename dist renamed')
    await expectGuarded('renamed', path(2), path(3))
  })

  it('is noticed if it was the brick before a move, a replacement or a reset', async () => {
    await cluster.volume('rep', 2, {}, ['replica', '2'])
    const path = (n: number) => cluster.brickPath('rep', n)
    const [two, three, four] = [2, 3, 4].map(n => named(path(n)))
    await run(`--wait volume replace-brick rep ${two} ${three} start force`)
    await run(`volume replace-brick rep ${two} ${three} commit`)
    await run(`volume replace-brick rep ${three} ${four} commit force`)
    await run(`volume reset-brick rep ${four} start`)
    renameSync(path(4), path(5))
    await run(`volume reset-brick rep ${four} ${four} commit force`)
    await cluster.stopGlusterd()
    await cluster.startGlusterd()
    for (const former of [2, 3, 5]) {
      await run('volume stop rep')
      await expectGuarded('rep', path(4), path(former), 'is outdated')
    }
  })
})

describe.skipIf(poolSkipReason() !== undefined)(
  'a replaced brick that still runs',
  { timeout: TEST_MS },
  () => {
    it.each(['replica 3', 'disperse 3'])(
      'loses its mounts, which see no error: %s',
      async shape => {
        await using pool = await TestPool.create()
        await pool.form(3)
        const [one, two, three] = [pool.server(1), pool.server(2), pool.server(3)]
        await one.settled(3, 3)
        await one.gluster(`volume create gv0 ${shape} server{1,2,3}:/data/gv0 force`)
        await one.gluster('volume start gv0')
        const clients = [
          await pool.client('gv0'),
          await pool.client('gv0', { number: 2, from: three.name }),
        ]
        const writers = Promise.all(
          clients.map(client =>
            client.sh(`exec 3> /mnt/${client.name}; n=0
        until [ -e /run/stop ]; do echo $((++n)) >&3; sync /mnt/${client.name}; sleep 0.1; done; echo $n`),
          ),
        )
        // Server 3 loses its pool, but its glusterd and its brick still serve the clients.
        for (const { address } of [one, two]) await three.sh(`ip route add blackhole ${address}`)
        await until('server3 is missed', WAIT_MS, async () => {
          const { quorum, servers } = await one.status()
          return quorum && servers.some(({ connected }) => !connected)
        })
        await one.gluster(
          'volume replace-brick gv0 server3:/data/gv0 server1:/data/new commit force',
        )
        await until('both mounts use the new brick', WAIT_MS, async () => {
          const listed = await one.gluster('volume status gv0 server1:/data/new clients')
          return clients.every(({ address }) => listed.includes(address))
        })
        for (const client of clients) await client.sh('touch /run/stop')
        const counts = await writers
        await one.healed('gv0')
        await one.gluster('volume reset-brick gv0 server2:/data/gv0 start')
        await one.mount('gv0')
        for (const [n, { name }] of clients.entries()) {
          const file = `${shape === 'replica 3' ? '/data/new' : '/mnt'}/${name}`
          expect(await one.sh(`cat ${file}`)).toBe(await one.sh(`seq ${counts[n]}`))
        }
      },
    )
  },
)
