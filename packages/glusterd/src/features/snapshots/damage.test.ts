import { expect, test } from 'vitest'
import { assessDamage } from './damage.ts'

const bricks = ['a', 'b', 'c'].map(id => ({ id, peer: id, hostname: id, path: '/b' }))
const layout = { kind: 'disperse', disperseCount: 3, redundancyCount: 1, bricks, options: [] }
const methods = { a: 'copy', b: 'copy', c: 'copy' }
const found = {
  origin: layout,
  snapshot: { id: crypto.randomUUID(), name: 's1', layout, methods },
} as never
const marked = (brick: string, gfid: string) => ({
  brick,
  marked: [{ gfid, path: `/${gfid}` }],
  markedCount: 1,
  unreadable: null,
})
const unreadable = { brick: 'a', marked: [], markedCount: 0, unreadable: '/u' }

test('warns of a marked file only if its set cannot repair it', () => {
  expect(assessDamage(found, [], [marked('a', 'f'), marked('b', 'g')]).warnings).toEqual([])
  for (const other of [marked('a', 'f'), unreadable])
    expect(assessDamage(found, [], [other, marked('b', 'f')]).warnings.join()).toContain(
      'damaged. /f',
    )
})

test('leaves a brick with an unreadable file to self-heal, if its set can heal it', () => {
  expect(assessDamage(found, [], [unreadable])).toEqual({
    emptied: ['a'],
    warnings: [expect.stringContaining('cannot read /u')],
  })
  expect(() => assessDamage(found, ['b'], [unreadable])).toThrow('too few other bricks')
})
