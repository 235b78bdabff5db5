import { Dict, Errno, failure } from '@ashlar/core'
import { BrickSet, good } from '@ashlar/testkit'
import { afterEach, beforeEach, expect, it, vi } from 'vitest'
import { namesOn } from '../shared/paths-on-brick.ts'
import { bare, bareSet } from './heal/fixtures/bare-set.ts'
import { HealJob } from './heal/job.ts'

const RECORDS = 'trusted.gfid2path.'
/** Of a name in a directory that is gone. */
const STALE = '6f3f2c8a-38ab-4e5f-9b0e-3fd0a3f4b1c7/file'

let bricks: BrickSet
beforeEach(async () => {
  bricks = await BrickSet.start({ count: 1 })
})
afterEach(async () => {
  await bricks.stop()
  vi.restoreAllMocks()
})

// Found by outages of GlusterFS's bricks: `heal info` could end all that were up.
it('are found without the gfid2path query that can crash a GlusterFS brick', async () => {
  await bricks.join(bare)
  good(await bricks.brick(0).mkdir('/directory'))
  const gfid = await bricks.write('/directory/file', 'content')
  const records = new Dict().setString(`${RECORDS}0`, STALE)
  for (const key of bricks.xattrNames(0, '/directory/file').filter(key => key.startsWith(RECORDS)))
    records.setBytes(key, bricks.xattr(0, '/directory/file', key) as Buffer)
  const child = bareSet().child(0)
  const { getxattr, lookup } = child
  vi.spyOn(child, 'lookup').mockImplementation(async (ctx, args) => {
    const reply = await lookup(ctx, args)
    return reply.ok && args.xdata?.has(`${RECORDS}*`) ? { ...reply, xdata: records } : reply
  })
  const asked: (string | undefined)[] = []
  vi.spyOn(child, 'getxattr').mockImplementation(async (ctx, args) => {
    if (args.loc.gfid !== gfid) return getxattr(ctx, args)
    asked.push(args.name)
    return failure(Errno.ENODATA)
  })
  const job = new HealJob(bareSet(), gfid)
  expect(await namesOn(child, job.ctx, job.inode)).toEqual(['directory', 'file'])
  expect(asked).toEqual(['trusted.glusterfs.pathinfo'])
  job.end()
})
