// Bitrot detection and `volume check`, with real processes. Faults are in cluster/check/check.test.ts.
import * as fs from 'node:fs'
import { writeFile } from 'node:fs/promises'
import * as sys from '@ashlar/sys'
import { Cluster, isAlive, longOnly, signal, until, WAIT_MS } from '@ashlar/testkit'
import { afterAll, beforeAll, describe, expect, test } from 'vitest'
import { obstacle } from '../support/mounted.ts'

longOnly(describe.skipIf(obstacle !== undefined))(
  'a replica 3 volume that is silently damaged',
  () => {
    let cluster: Cluster
    const on = (brick: number, name: string) => `${cluster.brickPath('gv0', brick)}/${name}`
    const run = (words: string) => cluster.command(...words.split(' '))
    const json = async (words: string) => JSON.parse(await run(`${words} --json`))
    const problems = async () => (await json('pool health')).pool.health.problems

    beforeAll(async () => {
      cluster = await Cluster.start()
      await cluster.volume('gv0', 3, {}, ['replica', '3'])
      const { path } = await cluster.mount('gv0')
      for (const name of ['rots', 'owned']) await writeFile(`${path}/${name}`, name)
    }, WAIT_MS)
    afterAll(() => cluster?.[Symbol.asyncDispose]())

    test('is repaired after a scrub', { timeout: WAIT_MS }, async () => {
      await run('volume bitrot gv0 enable')
      await run('volume bitrot gv0 signing-time 1')
      await until('the file is signed', WAIT_MS, () =>
        Buffer.isBuffer(sys.lgetxattr(on(1, 'rots'), 'trusted.bit-rot.signature')),
      )
      fs.writeFileSync(on(1, 'rots'), 'ROT', { flag: 'r+' })
      await run('volume bitrot gv0 scrub ondemand')
      await until('the repair', WAIT_MS, () => fs.readFileSync(on(1, 'rots'), 'utf8') === 'rots')
      await until('its report', WAIT_MS, async () =>
        /Error count: 1\n\nNumber of Repaired files: 1/.test(
          await run('volume bitrot gv0 scrub status'),
        ),
      )
      expect(await run('event list')).toContain('File /rots was repaired')
    })

    test('is reported by a check, until that has repaired it', { timeout: WAIT_MS }, async () => {
      fs.chownSync(on(2, 'owned'), 7, 7)
      const found = await cluster.gluster('volume', 'check', 'gv0')
      expect(found.status).toBe(1)
      expect(found.out).toContain(
        `/owned: the owner is 7:7, and elsewhere 0:0\n  Bricks: ${cluster.host}:${cluster.brickPath('gv0', 2)}\n`,
      )
      await until('health names the file', WAIT_MS, async () =>
        (await problems()).some(({ reason }) => reason.includes('/owned')),
      )
      const repaired = await cluster.gluster('volume', 'check', 'gv0', 'repair', '--json')
      expect(repaired.status).toBe(2)
      expect(JSON.parse(repaired.out).check.findings).toMatchObject([{ outcome: 'repaired' }])
      expect(fs.statSync(on(2, 'owned')).uid).toBe(0)
    })

    longOnly(test)(
      'gets equal attributes after all bricks have died',
      { timeout: WAIT_MS },
      async () => {
        const pids = [1, 2, 3].map(brick => cluster.brickPid('gv0', brick) as number)
        for (const pid of pids) signal(pid, 'SIGKILL')
        await until('the bricks have exited', WAIT_MS, () => !pids.some(isAlive))
        fs.chmodSync(on(1, 'rots'), 0o600)
        await run('volume start gv0 force')
        await until(
          'the majority wins',
          WAIT_MS,
          () => fs.statSync(on(1, 'rots')).mode === fs.statSync(on(2, 'rots')).mode,
        )
        expect(fs.statSync(on(1, 'rots')).mode & 0o777).toBe(0o644)
        await run('volume check gv0')
      },
    )
  },
)
