/** A blackout just after `umount`, or a few seconds after `sync`, on a volume without redundancy. */

import { diskPoolSkipReason, TestPool, until, WAIT_MS } from '@ashlar/testkit'
import { afterAll, beforeAll, describe, expect, it } from 'vitest'

describe.skipIf(diskPoolSkipReason() !== undefined)('a blackout', { timeout: 300_000 }, () => {
  let pool: TestPool
  const gluster = (words: string) => pool.server(1).gluster(`volume ${words}`)
  const copy = (name: string) => `for i in $(seq 20); do seq 5000 > /mnt/${name}$i; done`

  beforeAll(async () => {
    pool = await TestPool.create({ fileSystem: 'xfs' })
    await pool.form(2)
    await gluster('create gv0 server{1,2}:/data/gv0 force')
    await gluster('start gv0')
    for (const number of [1, 2]) await pool.server(number).flush()
  }, 300_000)
  afterAll(() => pool[Symbol.asyncDispose](), 300_000)

  async function clientWithHelper() {
    const client = await pool.client('gv0')
    await client.sh('umount /mnt; ln -sf "$(command -v umount.fuse.glusterfs)" /sbin/')
    await client.mount('gv0')
    return client
  }

  async function linesAfterBlackout(name: string) {
    await pool.blackout()
    await until('all bricks', WAIT_MS, async () =>
      (await pool.server(1).online('gv0')).every(Boolean),
    )
    return Number(await (await pool.client('gv0')).sh(`cat /mnt/${name}* | wc -l`))
  }

  it('loses nothing once the bricks have flushed by themselves', async () => {
    const client = await pool.client('gv0')
    await client.sh(copy('flushed'))
    // XFS gives a file its blocks when it writes the file back, which takes 30 s without a sync.
    const isWritten =
      'test "$(filefrag -v /data/gv0/flushed* | grep -c "delalloc\\|unwritten")" = 0'
    await until('the flush', 10_000, async () => {
      for (const number of [1, 2]) await pool.server(number).sh(isWritten)
      return true
    })
    expect(await linesAfterBlackout('flushed')).toBe(100_000)
  })

  it('loses nothing after umount, even without that flush', async () => {
    await until('a quorum', WAIT_MS, () => gluster('set gv0 storage.flush-interval 0'))
    const client = await clientWithHelper()
    await client.sh(`${copy('unmounted')}; umount /mnt`)
    expect(await linesAfterBlackout('unmounted')).toBe(100_000)
  })

  it('is foreseen by umount if a brick with unsynced writes is down', async () => {
    const client = await clientWithHelper()
    await client.sh(`${copy('lost')}`)
    await pool.server(2).sh('kill -KILL $(cat /run/gluster/vols/gv0/*.pid)')
    const printed = await client.sh(
      'umount /mnt 2>&1 || echo $?; grep -c fuse.glusterfs /proc/mounts || :',
    )
    expect(printed).toMatch(/its last changes may be lost.*\n32\n0\n$/)
  })
})
