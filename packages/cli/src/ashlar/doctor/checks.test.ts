import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { expect, onTestFinished, test } from 'vitest'
import { checkEtcd, checkFuseTimeouts, checkKernel } from './machine.ts'
import { compareClocks } from './network.ts'
import { checkDataset } from './zfs.ts'

test.each([
  ['3.10.0-1160.el7.x86_64', 'failure'],
  ['4.9.0', 'failure'],
  ['4.18.0-553.el8', 'ok'],
  ['5.4-rc1', 'ok'],
])('kernel %s: %s', (release, level) => {
  expect(checkKernel(release).level).toBe(level)
})

test.each([
  ['a missing', '/nonexistent/etcd'],
  ['an unusable', '/bin/true'],
])('%s etcd is a failure only for a pool that runs it', async (_kind, program) => {
  expect((await checkEtcd(program, true)).level).toBe('failure')
  expect((await checkEtcd(program, false)).level).toBe('warning')
})

test('a clock offset excludes the time that the request took', () => {
  expect(compareClocks('peer', 1004, 1000, 1003).level).toBe('ok')
  expect(compareClocks('peer', 1063, 1000, 1003).message).toContain('60 s ahead of')
  expect(compareClocks('peer', 990, 1000, 1003).message).toContain('10 s behind')
})

test.each([
  ['standard', 'sa', undefined, 'warning'],
  ['standard', 'on', 'disabled', 'warning'],
  ['standard', 'sa', 'active', 'ok'],
  ['standard', 'on', undefined, 'ok'],
  ['disabled', 'sa', 'active', 'warning'],
  [undefined, undefined, undefined, 'warning'],
])('ZFS with sync=%s, xattr=%s and zilsaxattr %s: %s', (sync, xattr, feature, level) => {
  const values: Record<string, string | undefined> = {
    'zfs sync tank/a': sync,
    'zfs xattr tank/a': xattr,
    'zpool feature@zilsaxattr tank': feature,
  }
  expect(checkDataset('tank/a', (...words) => values[words.join(' ')]).level).toBe(level)
})

test('only a FUSE timeout that is set is a warning', () => {
  const directory = mkdtempSync(`${tmpdir()}/ashlar-sysctl-`)
  onTestFinished(() => rmSync(directory, { recursive: true }))
  writeFileSync(`${directory}/default_request_timeout`, '0\n')
  expect(checkFuseTimeouts(directory)).toEqual([])
  writeFileSync(`${directory}/max_request_timeout`, '60\n')
  expect(checkFuseTimeouts(directory)).toMatchObject([
    { level: 'warning', fix: expect.stringContaining('max_request_timeout=0') },
  ])
})
