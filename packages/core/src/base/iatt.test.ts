import { expect, it } from 'vitest'
import { Iatt } from './iatt.ts'

it('clones every field of attributes, also one that is added later', () => {
  const iatt = new Iatt()
  for (const field of Object.keys(iatt)) Object.assign(iatt, { [field]: field })
  expect(iatt.ino).toBe('ino')
  expect(iatt.clone()).toStrictEqual(iatt)
  expect(iatt.clone()).not.toBe(iatt)
})
