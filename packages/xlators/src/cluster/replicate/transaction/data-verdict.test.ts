import { Errno, failure } from '@ashlar/core'
import { NO_CHILDREN, size, where } from '@ashlar/formats'
import { expect, test } from 'vitest'
import { verdictOn } from './data-verdict.ts'

const set = { count: 3, hasQuorum: (bricks: number) => size(bricks) >= 2 }
const ERRNOS = [Errno.ENOTCONN, Errno.ENOSPC, Errno.ESTALE, Errno.EIO]
const REPLIES = [{ ok: true } as const, ...ERRNOS.map(errno => failure(errno))]
const cases = REPLIES.flatMap(a => REPLIES.flatMap(b => REPLIES.map(c => [a, b, c])))

test.each(['good', 'stale', 'overruled'] as const)(
  'every reply of three bricks, with %s sources',
  sources => {
    for (const replies of cases) {
      const done = where(3, index => replies[index]?.ok === true)
      const failed = 0b111 & ~done
      if (failed === NO_CHILDREN && sources !== 'good') continue
      const verdict = verdictOn(set, { replies, done, failed, sources })
      const stands = sources === 'good' && size(done) >= 2
      expect(verdict.failure === undefined).toBe(stands)
      expect(verdict.blamed).toBe(stands ? failed : NO_CHILDREN)
      expect(verdict.excluded).toBe(sources === 'overruled' ? done : failed)
    }
  },
)

test('a file counts as deleted only if most bricks lack it', () => {
  const [ok, down, , gone] = REPLIES
  const errnoOf = (...replies: (typeof ok)[]) =>
    verdictOn(set, { replies, done: 0b001, failed: 0b110, sources: 'good' }).failure?.errno
  expect([errnoOf(ok, gone, gone), errnoOf(ok, gone, down)]).toEqual([Errno.ESTALE, Errno.ENOTCONN])
})
