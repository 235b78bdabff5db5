import { mkdirSync, mkdtempSync, rmSync } from 'node:fs'
import { Errno, type Gfid, systemRandom } from '@ashlar/core'
import { scratchParent } from '@ashlar/testkit'
import { expect, onTestFinished, test } from 'vitest'
import { Quarantine } from './quarantine.ts'

test('a full quarantine still knows every marked file, also after a restart', () => {
  const root = mkdtempSync(`${scratchParent()}/quarantine-`)
  onTestFinished(() => rmSync(root, { recursive: true }))
  mkdirSync(`${root}/.glusterfs`)
  const random = systemRandom()
  const marked = [random.uuid(), random.uuid(), random.uuid()]
  const brick = {
    root,
    self: { env: { random } },
    handles: { currentPath: (gfid: Gfid) => gfid },
    xattrs: { get: (gfid: Gfid) => (marked.includes(gfid) ? Buffer.from('1') : -Errno.ENODATA) },
  }
  const start = () => new Quarantine({ brick } as never, {} as never, 2)
  const first = start()
  for (const gfid of marked) first.adopt(gfid)
  for (const quarantine of [first, start()]) {
    expect(marked.map(gfid => quarantine.isMarked(gfid))).toEqual([true, true, true])
    expect(quarantine.isMarked(random.uuid())).toBe(false)
  }
})
