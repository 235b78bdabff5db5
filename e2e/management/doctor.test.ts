// `ashlar doctor` against a real glusterd.
import { appendFileSync, renameSync } from 'node:fs'
import { BIN, Cluster, run } from '@ashlar/testkit'
import { describe, expect, test } from 'vitest'
import { obstacle } from '../support/mounted.ts'

describe.skipIf(obstacle !== undefined)('ashlar doctor', () => {
  test('passes a healthy server, and names the fix for a missing brick', async () => {
    await using cluster = await Cluster.start()
    const brick = `${cluster.path}/brick`
    await cluster.command('volume', 'create', 'gv0', `${cluster.host}:${brick}`, 'force')
    const doctor = (...args: string[]) =>
      run(`${BIN}/ashlar`, ['doctor', `--port=${cluster.port}`, ...args], { env: cluster.env })

    const healthy = await doctor(cluster.path)
    expect(healthy.out).toMatch(/^ok +brick +.* has the id of volume gv0$/m)
    expect(healthy.out).toMatch(/^ok +xattrs /m)
    expect(healthy.out).toMatch(/^ok +pool /m)
    expect(healthy.status).toBe(0)

    renameSync(brick, `${brick}.unmounted`)
    const broken = await doctor('--json', `${cluster.path}/missing`)
    const { findings } = JSON.parse(broken.out) as { findings: { level: string }[] }
    expect(findings.filter(({ level }) => level === 'failure')).toMatchObject([
      { check: 'xattrs', message: expect.stringContaining('ENOENT') },
      { check: 'brick', fix: expect.stringContaining("Mount the brick's disk") },
    ])
    expect(broken.status).toBe(1)

    await cluster.stopGlusterd()
    appendFileSync(`${cluster.env['ASHLAR_WORKDIR']}/vols/gv0/info`, 'thin_arbiter_count=1\n')
    await cluster.startGlusterd()
    expect((await doctor()).out).toMatch(/^failure +takeover +Volume gv0 has a thin arbiter/m)
  })
})
