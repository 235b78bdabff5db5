/** The test kit's machines: their disks really lose data, and they do not disturb parallel tests. */

import { closeSync, mkdtempSync, openSync, rmdirSync } from 'node:fs'
import { execFileSync } from 'node:child_process'
import { tmpdir } from 'node:os'
import { diskPoolSkipReason, Machine, TestPool } from '@ashlar/testkit'
import { describe, expect, onTestFinished, test } from 'vitest'

describe.skipIf(diskPoolSkipReason() !== undefined)('a machine', () => {
  test.for(['xfs', 'ext4', 'btrfs'] as const)('loses unsynced data on %s', async fileSystem => {
    await using pool = await TestPool.create({ fileSystem })
    const server = pool.server(1)
    const bootId = () => server.sh('cat /proc/sys/kernel/random/boot_id')
    await server.powerOn()
    const before = await bootId()
    await server.sh('cd /data; echo flushed > a')
    await server.flush()
    await server.sh('cd /data; echo synced > b; sync b .; echo change 1<> b')
    await pool.pullPlug(server)
    await server.powerOn()
    expect(await server.sh('cat /data/a /data/b; echo kept > /data/c')).toBe('flushed\nsynced\n')
    expect(await bootId()).not.toBe(before)
    await server.shutDown()
    await server.powerOn()
    expect(await server.sh('cat /data/c')).toBe('kept\n')
  })

  test('drops an inherited FUSE mount that is dead and has a space in its path', async () => {
    const path = mkdtempSync(`${tmpdir()}/ashlar 1-`)
    const device = openSync('/dev/fuse', 'r+')
    const options = 'fd=0,rootmode=40000,user_id=0,group_id=0'
    execFileSync('mount', ['-ic', '-t', 'fuse.dead', '-o', options, 'dead', path], {
      stdio: [device],
    })
    closeSync(device)
    onTestFinished(() => {
      execFileSync('umount', ['-lc', path])
      rmdirSync(path)
    })
    await using machine = await Machine.start()
    expect(await machine.script('cat /proc/mounts')).not.toContain('fuse.dead')
  })
})
