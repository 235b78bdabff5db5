import { ROOT_CTX, ROOT_GFID, SpecialPid } from '@ashlar/core'
import { expect, it } from 'vitest'
import { HeldMarks } from './held-marks.ts'

it.each([
  ['a program', { pid: 1 }, true],
  ['the self-heal daemon', { pid: SpecialPid.SELF_HEALD }, false],
  ['glfsheal', { pid: SpecialPid.GLFS_HEAL }, false],
  ["an untrusted client's heal", { pid: 0, claimedPid: SpecialPid.SELF_HEALD }, false],
])('decides whether the mark of %s belongs to a running change', (_, caller, isHeld) => {
  const marks = new HeldMarks()
  marks.changed({ ...ROOT_CTX, client: 'client', ...caller }, ROOT_GFID, [0n, 1n], [0n, 1n])
  expect(marks.has(ROOT_GFID)).toBe(isHeld)
})
