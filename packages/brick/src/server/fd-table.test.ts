import type { Fd } from '@ashlar/core'
import { expect, test } from 'vitest'
import { FdTable, FilesShare } from './fd-table.ts'

/** Opens files until no more can be had. */
function fill(table: FdTable): number {
  while (table.add({} as Fd) !== undefined);
  return table.size
}

test('numbers begin at 0, and the lowest free one is given next', () => {
  const table = new FdTable(new FilesShare(100))
  expect([table.add({} as Fd), table.add({} as Fd), table.add({} as Fd)]).toEqual([0, 1, 2])
  table.remove(1)
  table.remove(0)
  expect([table.firstFree, table.add({} as Fd), table.add({} as Fd), table.add({} as Fd)]).toEqual([
    0, 0, 1, 3,
  ])
})

test('a client that opens files without end leaves some for the others', () => {
  const share = new FilesShare(900)
  const [greedy, second, third] = [1, 2, 3].map(() => new FdTable(share)) as [
    FdTable,
    FdTable,
    FdTable,
  ]
  expect(greedy.max).toBe(450)
  expect(fill(greedy)).toBe(450)
  expect(greedy.isFull()).toBe(true)
  expect(fill(second)).toBe(225)
  expect(third.add({} as Fd)).toBe(0)
  greedy.clear()
  expect(share.left).toBe(900 - 226)
  second.remove(7)
  second.remove(7)
  expect(share.left).toBe(900 - 225)
})

test('a new connection reopens the files of its predecessor, also when others have taken the rest', () => {
  const share = new FilesShare(900)
  const [old, next] = [new FdTable(share), new FdTable(share)]
  const count = fill(old)
  while (fill(new FdTable(share)) > 0);
  for (let number = 0; number < count; number++) {
    expect(next.add({} as Fd, true)).toBe(number)
    old.remove(number)
  }
  expect(next.add({} as Fd)).toBeUndefined()
  while (next.add({} as Fd, true) !== undefined);
  expect(next.size).toBe(count + 64)
})
