import { expect, it } from 'vitest'
import { StoreError } from '../system/files.ts'
import { parseKeyFile, printKeyFile } from './key-file.ts'

it('reads back what it prints', () => {
  const entries = [
    ['user.note', 'a=b "c" '],
    ['empty', ''],
  ] as const
  expect(parseKeyFile(printKeyFile(entries))).toEqual(entries)
})

it.each([
  ['user.note', 'one\ntwo'],
  ['user.k=v', 'text'],
  ['', 'text'],
])('prints nothing that it would read otherwise: %j %j', (key, value) => {
  expect(() => printKeyFile([[key, value]])).toThrow(StoreError)
})
