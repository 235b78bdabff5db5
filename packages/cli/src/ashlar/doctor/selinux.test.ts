import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { expect, onTestFinished, test } from 'vitest'
import { checkSelinux } from './selinux.ts'

test('names a boolean that is off, for the protocols in use, while SELinux is enforcing', () => {
  const root = mkdtempSync(join(tmpdir(), 'ashlar-selinux-'))
  onTestFinished(() => rmSync(root, { recursive: true }))
  const check = (...protocols: ('smb' | 'nfs')[]) => checkSelinux(new Set(protocols), root)
  expect(check('smb', 'nfs')).toEqual([])
  mkdirSync(join(root, 'booleans'))
  writeFileSync(join(root, 'booleans/samba_share_fusefs'), '1 1')
  writeFileSync(join(root, 'booleans/ganesha_use_fusefs'), '0 1')
  writeFileSync(join(root, 'enforce'), '0')
  expect(check('smb', 'nfs')).toEqual([])
  writeFileSync(join(root, 'enforce'), '1')
  expect(check('smb')).toMatchObject([{ level: 'ok' }])
  expect(check('nfs')).toMatchObject([
    { level: 'warning', fix: "Run 'setsebool -P ganesha_use_fusefs on'." },
  ])
})
