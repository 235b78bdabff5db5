import { expect, test } from 'vitest'
import { checkEtcd, checkKernel } from './machine.ts'
import { compareClocks } from './network.ts'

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
