import { Errno, failure } from '@ashlar/core'
import { type FragmentState, resolveFragments } from '@ashlar/formats'
import { expect, test } from 'vitest'
import { vote } from './combine.ts'

const GEOMETRY = { count: 6, dataCount: 4 }

/** `-` is down. Otherwise the version, `d` dirty, `h` healing, `s` short, and `:size`. */
function states(text: string): (FragmentState | undefined)[] {
  return text.split(' ').map(each => {
    if (each === '-') return undefined
    const version = Number.parseInt(each)
    const dirty = Number(each.includes('d'))
    return {
      version: [version, version],
      dirty: [dirty, dirty],
      healing: each.includes('h'),
      size: Number(each.split(':')[1] ?? 100),
      fragmentBytes: each.includes('s') ? 0 : undefined,
    }
  })
}

test.each([
  ['all agree', '1 1 1 1 1 1', 0b111111, 100],
  ['two are stale', '1 1 2d 2d 2d 2d', 0b111100, 100],
  ['a healing brick is not good', '2h 2 2 2 2 -', 0b011110, 100],
  ['a different size is stale', '1:5 1 1 1 1 1', 0b111110, 100],
  ['a short fragment is stale', '1s 1 1 1 1 1', 0b111110, 100],
  ['an interrupted size update', '1d 1d 1d 1d:900 1d:900 1d:900', 0b111111, 100],
  ['an interrupted version update', '1 2d 2d 3d 3d 3d', 0b111110, 100],
  ['an interrupted unlock', '1d 1d 1d 2 2 2', 0b111111, 100],
  ['dirty bricks are more than one unlock behind', '1d 1d 1d 3 3 3', undefined, undefined],
  ['too few match', '1 1 2d 2d 2d -', undefined, undefined],
  ['a healing brick gives no quorum', '2h 2 2 2 - -', undefined, undefined],
  ['a clean brick has missed the change', '1 1 1 2d 2d 2d', undefined, undefined],
  ['replaced bricks may have had a newer version', '0 0 1d 2d 2d 2d', undefined, undefined],
  ['sizes differ without a cause', '1 1 1 1:9 1:9 1:9', undefined, undefined],
])('resolve: %s', (_, text, good, size) => {
  const resolved = resolveFragments(GEOMETRY, states(text))
  expect([resolved?.good, resolved?.size]).toEqual([good, size])
})

test.each([
  ['ok ok ok ok ENOENT EIO', 0, 0b001111],
  ['ok ok ENOENT ESTALE ENOENT ENOENT', Errno.ENOENT, 0b111100],
  ['ENOENT ESTALE ESTALE ESTALE ESTALE ESTALE', Errno.ESTALE, 0b111111],
  ['ok ok ok ENOENT ENOENT ENOTCONN', Errno.EIO, 0],
  ['ok ok ok ENOSPC ENOSPC ENOSPC', Errno.ENOSPC, 0],
  ['ok ok ENOTCONN ENOTCONN ENOTCONN ENOTCONN', Errno.ENOTCONN, 0],
])('vote: %s', (text, errno, bricks) => {
  const replies = text
    .split(' ')
    .map(each => (each === 'ok' ? { ok: true as const } : failure(Errno[each as 'EIO'])))
  const { reply, agreeing } = vote(GEOMETRY, replies, 0b111111)
  expect([reply.ok ? 0 : reply.errno, agreeing]).toEqual([errno, bricks])
})
