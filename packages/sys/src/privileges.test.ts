import { rootSkipReason, succeed } from '@ashlar/testkit'
import { expect, test } from 'vitest'

const MODULE = new URL('../dist/privileges.js', import.meta.url)
const PROBE = `import('${MODULE.href}').then(sys => process.stdout.write(String(sys.maySetAnyAttributes())))`

test.skipIf(rootSkipReason('the tests of privileges') !== undefined).each([
  ['env', true],
  ['setpriv --bounding-set=-chown --inh-caps=-chown', false],
  ['setpriv --bounding-set=-fowner --inh-caps=-fowner', false],
  ['unshare --map-root-user', false],
])('root under `%s` may set any attributes: %s', async (wrapper, expected) => {
  const output = await succeed('env', [...wrapper.split(' '), process.execPath, '--eval', PROBE])
  expect(output).toBe(String(expected))
})
