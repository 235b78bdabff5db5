import { expect, test } from 'vitest'
import { lostFiles } from './damage.ts'

const marked = (brick: string, gfid: string, markedCount = 1) => ({
  brick,
  marked: [{ gfid, path: `/${gfid}` }],
  markedCount,
})
const everywhere = new Map(['f', 'g'].map(gfid => [gfid, ['a', 'b', 'c']]))

test('a damaged file is lost only if its set cannot repair it', () => {
  expect(lostFiles([marked('a', 'f'), marked('b', 'g')], everywhere, 2)).toEqual([])
  expect(lostFiles([marked('a', 'f'), marked('b', 'f')], everywhere, 2)).toEqual(['/f'])
})

test('neither a stale copy nor one on a brick with a truncated list repairs a file', () => {
  expect(lostFiles([marked('a', 'f')], new Map([['f', ['a']]]), 1)).toEqual(['/f'])
  expect(lostFiles([marked('a', 'f'), marked('b', 'g', 2000)], everywhere, 2)).toEqual(['/f'])
})
