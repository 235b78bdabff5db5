/** Commands that give up a brick fail while the rest of its set lacks some of its data. */

import { mkdir, mkdtemp, readFile, rm, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { Cluster, isAlive, until } from '@ashlar/testkit'
import { afterAll, beforeAll, describe, expect, it } from 'vitest'
import { HealGate } from '../support/heal-gate.ts'
import { obstacle } from '../support/mounted.ts'

const WAIT_MS = 60_000
const TEST_MS = 180_000

describe.skipIf(obstacle !== undefined)('a brick that is needed', { timeout: TEST_MS }, () => {
  let cluster: Cluster
  let scratch: string
  let gate: HealGate
  const run = (words: string) => cluster.command(...words.split(' '))
  const brick = (volume: string, n: number) => `${cluster.host}:${cluster.brickPath(volume, n)}`
  const replace = (volume: string, n: number, by: number) =>
    `volume replace-brick ${volume} ${brick(volume, n)} ${brick(volume, by)} commit force`

  beforeAll(async () => {
    scratch = await mkdtemp(`${tmpdir()}/ashlar-gate-`)
    gate = new HealGate(scratch)
    cluster = await Cluster.start(undefined, { env: { ASHLAR_HEAL_PROGRAM: gate.program } })
  }, TEST_MS)
  afterAll(async () => {
    await cluster[Symbol.asyncDispose]()
    await rm(scratch, { recursive: true })
  }, TEST_MS)

  /** A volume without a self-heal daemon, which has one file in a directory. */
  async function start(name: string, count: number, type: string) {
    await cluster.volume(name, count, {}, type.split(' '))
    await run(`volume heal ${name} disable`)
    const mount = await cluster.mount(name)
    await mkdir(`${mount.path}/d`)
    await writeFile(`${mount.path}/d/f`, 'old', { flush: true })
    return mount
  }

  async function heal(name: string) {
    await run(`volume heal ${name} enable`)
    await until('the heal', WAIT_MS, async () => {
      await cluster.gluster('volume', 'heal', name)
      return !/entries: [^0]/.test(await run(`volume heal ${name} info`))
    })
  }

  it.each([
    ['pair', 2, 'replica 2'],
    ['arbiter', 3, 'replica 3 arbiter 1'],
    ['dispersed', 3, 'disperse 3 redundancy 1'],
  ])('stays in the volume %s until it has healed the others', async (name, count, type) => {
    const mount = await start(name, count, type)
    const commands = [replace(name, 1, 7), `volume reset-brick ${name} ${brick(name, 1)} start`]
    const removed = [1, 3].slice(0, count - 1).map(n => brick(name, n))
    if (name !== 'dispersed')
      commands.push(`volume remove-brick ${name} replica 1 ${removed.join(' ')} force`)
    const expectRefused = async (reason: string | RegExp) => {
      for (const command of commands) await expect(run(command)).rejects.toThrow(reason)
    }

    await run(`volume reset-brick ${name} ${brick(name, 2)} start`)
    await expectRefused(`these bricks are down: ${brick(name, 2)}`)
    await writeFile(`${mount.path}/d/f`, 'new', { flush: true })
    await mount.unmount()
    await run(`volume start ${name} force`)
    await expectRefused(/as the source of \d entr.* run 'gluster volume heal/)

    // The stale brick is not needed. Its empty successor lacks files that no index lists yet.
    await run(replace(name, 2, 8))
    await expectRefused('as the source of')
    await heal(name)
    await run(replace(name, 1, 7))
    await heal(name)
    expect(await readFile(`${(await cluster.mount(name)).path}/d/f`, 'utf8')).toBe('new')
  })

  describe.each([
    ['replace', (name: string) => replace(name, 1, 7)],
    ['reset', (name: string) => `volume reset-brick ${name} ${brick(name, 1)} start`],
    [
      'remove',
      (name: string) =>
        `volume remove-brick ${name} replica 1 ${brick(name, 1)} ${brick(name, 3)} force`,
    ],
  ])('during %s-brick', (name, command) => {
    it('stays after a write that follows the first check, and takes none after the second', async () => {
      const mount = await start(name, 3, 'replica 3 arbiter 1')
      const write = (text: string) => writeFile(`${mount.path}/d/f`, text, { flush: true })
      const onBrick = () => readFile(`${cluster.brickPath(name, 1)}/d/f`, 'utf8')

      gate.holdNextCheck()
      const refused = expect(run(command(name))).rejects.toThrow('as the source of')
      await gate.heldCheck()
      const other = cluster.brickPid(name, 2)!
      process.kill(other, 'SIGSTOP')
      await write('new').finally(() => process.kill(other, 'SIGCONT'))
      gate.releaseCheck()
      await refused
      await heal(name)
      await until('the return of the mount', WAIT_MS, async () => {
        await write('newer').catch(() => {})
        return (await onBrick()) === 'newer'
      })
      await heal(name)

      gate.holdNextCheck()
      const accepted = run(command(name))
      await gate.heldSecondCheck()
      // Without the two bricks that are removed, the set has no quorum.
      if (name === 'remove') await expect(write('last')).rejects.toThrow('ENOTCONN')
      else await write('last')
      gate.releaseCheck()
      await accepted
      expect(await onBrick()).toBe('newer')
      const reader = await cluster.mount(name)
      const expected = name === 'remove' ? 'newer' : 'last'
      expect(await readFile(`${reader.path}/d/f`, 'utf8')).toBe(expected)
    })
  })

  it('stays if it has not excluded the clients throughout the second check', async () => {
    await start('ended', 3, 'replica 3')
    gate.holdNextCheck()
    const refused = expect(run(replace('ended', 1, 7))).rejects.toThrow('may have changed it')
    await gate.heldSecondCheck()
    const pid = cluster.brickPid('ended', 1)!
    process.kill(pid, 'SIGTERM')
    await until('its end', WAIT_MS, () => !isAlive(pid))
    gate.releaseCheck()
    await refused
    await run(replace('ended', 1, 7))
  })

  it('is given up without an answer only with the flag, or if it is dead', async () => {
    await (await start('three', 3, 'replica 3')).unmount()
    const pid = cluster.brickPid('three', 1)!
    process.kill(pid, 'SIGSTOP')
    const hung = run(replace('three', 1, 7))
    await expect(hung)
      .rejects.toThrow('It is unknown whether')
      .finally(() => process.kill(pid, 'SIGKILL'))
    await until('its end', WAIT_MS, async () =>
      (await run(`volume status three ${brick('three', 1)} --xml`)).includes('<status>0<'),
    )
    await run(replace('three', 1, 7))

    await run('volume stop three')
    const remove = `volume remove-brick three replica 2 ${brick('three', 2)} force`
    await expect(run(remove)).rejects.toThrow('volume three is stopped')
    await run(`--accept-data-loss ${remove}`)
  })
})
