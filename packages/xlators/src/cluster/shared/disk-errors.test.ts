/** A disk can fail with any errno. Linux reports a medium error as ENODATA. */

import { Errno, failure } from '@ashlar/core'
import { BrickSet, errnoOf, good } from '@ashlar/testkit'
import { afterEach, beforeEach, describe, expect, test } from 'vitest'
import { disperse } from '../disperse/index.ts'
import { replicate } from '../replicate/index.ts'

let bricks: BrickSet
beforeEach(async () => {
  bricks = await BrickSet.start({ count: 3 })
})
afterEach(() => bricks.stop())

describe.each(['ENODATA', 'ENOLINK', 'EREMOTEIO', 'EILSEQ', 'EOPNOTSUPP'])('%s', name => {
  const errno = Errno[name]

  test.each([
    ['replicate', replicate, {}],
    ['disperse', disperse, { redundancy: '1' }],
  ])('from one fsync lets %s heal the brick', async (_, type, options) => {
    const client = await bricks.join(type, options)
    const { top, ctx } = client.volume
    const { fd } = await client.volume.create('/f')
    good(await top.writev(ctx, { fd, data: Buffer.from('data'), offset: 0, flags: 0 }))
    let reported = false
    client.faultInjector(0).interfere(fop => {
      if (fop !== 'fsync' || reported) return undefined
      reported = true
      return failure(errno)
    })
    good(await top.fsync(ctx, { fd, datasync: false }))
    const stateOf = index =>
      bricks.xattr(
        index,
        '/f',
        type === disperse ? 'trusted.ec.version' : 'trusted.afr.gv0-client-0',
      )
    expect(stateOf(1)?.some(Boolean)).toBe(true)
    expect(stateOf(0)).not.toEqual(stateOf(1))
    fd.unref()
  })
})

test('a bad sector does not hide why the other replicas refuse a change', async () => {
  await bricks.mkdir('/d')
  await bricks.write('/d/f', 'data')
  const client = await bricks.join(replicate)
  client.faultInjector(0).interfere(fop => (fop === 'rmdir' ? failure(Errno.ENODATA) : undefined))
  expect(errnoOf(await client.volume.rmdir('/d'))).toBe(Errno.ENOTEMPTY)
})
