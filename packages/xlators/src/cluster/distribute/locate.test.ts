import { mkdtemp, rm } from 'node:fs/promises'
import { locks, posix } from '@ashlar/brick'
import { defineXlator, Errno, failure, Iatt, inodeLoc, ROOT_CTX, SetAttr } from '@ashlar/core'
import {
  breakableLink,
  errnoOf,
  good,
  linkedBrick,
  scratchParent,
  TestVolume,
} from '@ashlar/testkit'
import { expect, it, onTestFinished } from 'vitest'
import { distribute, distributionOf } from './index.ts'

/** As GlusterFS's bricks: what has lost its last name is reached by descriptors alone. */
const byDescriptor = defineXlator({
  type: 'testing/by-descriptor',
  options: {},
  create: ({ child }) => ({
    setattr: () => Promise.resolve(failure(Errno.ESTALE)),
    lookup: (ctx, args) =>
      args.loc.name === '' && !args.loc.inode.isRoot
        ? Promise.resolve(failure(Errno.ESTALE))
        : child.lookup(ctx, args),
  }),
})

async function start(layer) {
  const home = await mkdtemp(`${scratchParent()}/ashlar-locate-`)
  onTestFinished(() => rm(home, { recursive: true }))
  const bricks = [0, 1].map(i => {
    return `${linkedBrick(i, `${home}/${i}`)}
volume brick-${i}
  type ${layer.type}
  subvolumes link-${i}
end-volume`
  })
  const volume = await TestVolume.start({
    definitions: [posix, locks, breakableLink, layer, distribute],
    volfile: `${bricks.join('')}
volume dht
  type cluster/distribute
  subvolumes brick-0 brick-1
end-volume`,
  })
  onTestFinished(() => volume.stop())
  good(await volume.lookup('/'))
  await volume.write('/f', 'text')
  return { volume, fd: await volume.open('/f') }
}

it('an open file whose gfid no longer resolves is still reached by its descriptor', async () => {
  const { volume, fd } = await start(byDescriptor)
  const { top } = volume.graph
  const change = { stat: new Iatt(), valid: SetAttr.MODE }
  expect(errnoOf(await top.setattr(ROOT_CTX, { loc: inodeLoc(fd.inode), ...change }))).toBe(
    Errno.ESTALE,
  )
  expect(good(await top.fstat(ROOT_CTX, { fd })).stat.size).toBe(4)
  good(await top.fsetattr(ROOT_CTX, { fd, ...change }))
  fd.unref()
})

it('an open file stays usable if another call drops its state just after each of two lookups', async () => {
  const { volume, fd } = await start(
    defineXlator({ type: 'testing/plain', options: {}, create: () => ({}) }),
  )
  const distribution = distributionOf(volume.graph.xlator('dht'))
  const drop = () => distribution.states.set(fd.inode, undefined)
  const remember = distribution.remember.bind(distribution)
  let lookups = 0
  distribution.remember = (...args) => {
    remember(...args)
    if (++lookups <= 2) queueMicrotask(drop)
  }
  drop()
  expect(good(await volume.top.fstat(ROOT_CTX, { fd })).stat.size).toBe(4)
  expect(lookups).toBe(3)
  fd.unref()
})
