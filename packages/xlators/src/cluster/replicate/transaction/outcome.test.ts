import { Errno, failure } from '@ashlar/core'
import { describe, expect, it } from 'vitest'
import { worstOf } from '../../shared/replies.ts'
import { judge } from './outcome.ts'

const ok = { ok: true } as const
const { ENOTCONN, ENOSPC, EEXIST, ENOENT, EIO } = Errno

describe('the outcome of a fop on all bricks', () => {
  it.each([
    ['all did it', [ok, ok, ok], { done: 0b111, failed: 0 }],
    ['one is gone', [ok, failure(ENOTCONN), ok], { done: 0b101, failed: 0b010, errno: ENOTCONN }],
    ['one is full', [ok, ok, failure(ENOSPC)], { done: 0b011, failed: 0b100, errno: ENOSPC }],
    ['nobody answered', [failure(ENOTCONN), failure(ENOTCONN)], { done: 0, failed: 0b11 }],
    // Found by simulation: each had written another part of it.
    ['all fail half way', [failure(EIO), failure(EIO)], { done: 0, failed: 0b11, errno: EIO }],
    ['they refuse for different reasons', [failure(EEXIST), failure(EIO)], { done: 0, failed: 3 }],
  ])('%s', (_, replies, expected) => {
    const outcome = judge('rename', replies, 2 ** replies.length - 1)
    expect(outcome).toMatchObject({
      kind: 'attempted',
      done: expected.done,
      failed: expected.failed,
    })
    if ('errno' in expected) expect(outcome.failure?.errno).toBe(expected.errno)
  })

  it('the same errno everywhere: nothing has changed, and no brick is blamed', () => {
    expect(judge('rename', [failure(EEXIST), failure(EEXIST)], 0b11)).toMatchObject({
      kind: 'refused',
      failure: { errno: EEXIST },
    })
  })

  it('ignores bricks to which the fop was not sent', () => {
    expect(judge('rename', [ok, undefined, ok], 0b101)).toMatchObject({ done: 0b101, failed: 0 })
  })

  it('a member without a reply has failed', () => {
    expect(judge('rename', [ok, undefined, ok], 0b111)).toMatchObject({
      done: 0b101,
      failed: 0b010,
    })
  })

  it('returns the most informative failure', () => {
    expect(worstOf([failure(ENOTCONN), failure(EIO)]).errno).toBe(EIO)
    expect(worstOf([failure(EIO), failure(ENOENT)]).errno).toBe(ENOENT)
    expect(worstOf([failure(ENOTCONN)]).errno).toBe(ENOTCONN)
  })
})
