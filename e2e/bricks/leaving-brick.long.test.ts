/** A command gives up a brick of another server, which restarts or cannot exclude clients. */

import { poolSkipReason, TestPool, until, WAIT_MS } from '@ashlar/testkit'
import { describe, expect, test } from 'vitest'
import { HealGate } from '../support/heal-gate.ts'

const WARNING = /server2:\S+ runs GlusterFS or has no glusterd/
const CREATE = `gluster volume create gv0 replica 3 server{1,2,3}:/data/b force
  gluster volume start gv0`
const KILL_BRICK = 'kill -9 $(cat /run/gluster/vols/gv0/server2-data-b.pid)'
const replace = (old: string, next: string) =>
  `volume replace-brick gv0 ${old} ${next} commit force`

describe.skipIf(poolSkipReason() !== undefined)('a leaving brick', { timeout: 600_000 }, () => {
  test('is not started during the check, and no other command gives up its partner', async () => {
    await using pool = await TestPool.create()
    const [one, two, three] = await pool.form(3)
    await one.sh(CREATE)
    await one.stopGlusterd()
    const gate = new HealGate(one.machine.path('/run/gate'))
    await one.startGlusterd('', 'ASHLAR_HEAL_PROGRAM=/run/gate/glfsheal')
    await one.settled(3, 3)

    gate.holdNextCheck()
    const refused = one.attempt('volume reset-brick gv0 server2:/data/b start')
    await gate.heldSecondCheck()
    const rival = await three.attempt('volume reset-brick gv0 server3:/data/b start')
    expect(rival.err).toContain('Another transaction is in progress')
    await two.stopGlusterd()
    await two.sh(KILL_BRICK)
    await two.startGlusterd()
    for (const server of [one, three]) await server.settled(3, 3)
    // This command waits for a pass of the new glusterd.
    await three.gluster('volume create other server2:/data/other force')
    expect(await three.online('gv0')).toEqual([true, false, true])
    gate.releaseCheck()
    expect((await refused).err).toContain('may have changed it')
    await until('its start', WAIT_MS, async () => (await one.online('gv0')).every(Boolean))
  })

  test('is given up with a warning if it has no glusterd', async () => {
    await using pool = await TestPool.create()
    const [one, two] = await pool.form(3)
    await one.sh(CREATE)
    await two.stopGlusterd()
    const { status, err } = await one.attempt(replace('server2:/data/b', 'server1:/data/new'))
    expect([status, err]).toEqual([0, expect.stringMatching(WARNING)])
  })
})
