import { expect, test } from 'vitest'
import { helperFailure } from './apparmor.ts'

const DENIED = 'fusermount3: mount failed: Permission denied'
const PRESENT = import.meta.filename

test('a denied mount names AppArmor only where its profile exists', () => {
  expect(helperFailure(DENIED, PRESENT)).toMatch(/^fusermount3: .* AppArmor's .* \/mnt/)
  expect(helperFailure(DENIED, `${PRESENT}.absent`)).toBe(DENIED)
  expect(helperFailure('fusermount3: bad mount point', PRESENT)).not.toContain('AppArmor')
})
