/** systemd checks the shipped units with the manual's `RequiresMountsFor=`. It breaks a cycle by dropping a job. */

import { spawnSync } from 'node:child_process'
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { programObstacle, skipReason } from '@ashlar/testkit'
import { expect, onTestFinished, test } from 'vitest'

const skipped = skipReason('the units', programObstacle('systemd-analyze'))

test.skipIf(skipped !== undefined).each(['nofail', '_netdev', '_netdev,nofail'])(
  'a disk with %s causes no ordering cycle',
  options => {
    const units = mkdtempSync(`${tmpdir()}/ashlar-units-`)
    onTestFinished(() => rmSync(units, { recursive: true }))
    const shipped = (name: string) =>
      readFileSync(new URL(`../../packaging/${name}`, import.meta.url), 'utf8').replace(
        '/usr/sbin/glusterd',
        '/bin/true',
      )
    writeFileSync(`${units}/glusterd.service`, shipped('glusterd.service'))
    writeFileSync(
      `${units}/glusterfsd.service`,
      `${shipped('glusterfsd.service')}[Unit]\nRequiresMountsFor=/data/brick1\nWants=remote-fs-pre.target remote-fs.target\n`,
    )
    writeFileSync(
      `${units}/data-brick1.mount`,
      `[Mount]\nWhat=/dev/sdz\nWhere=/data/brick1\nType=xfs\nOptions=${options}\n`,
    )
    const { status, stderr } = spawnSync(
      'systemd-analyze',
      ['verify', '--man=no', 'glusterd.service'],
      {
        env: { ...process.env, SYSTEMD_UNIT_PATH: `${units}:` },
        encoding: 'utf8',
      },
    )
    expect(stderr).not.toContain('cycle')
    expect(status, stderr).toBe(0)
  },
)
