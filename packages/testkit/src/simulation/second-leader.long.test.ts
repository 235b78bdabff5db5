/** A directory has one leader. With a second, a change during the first one's outage would be undone. */

import { expect, it } from 'vitest'
import { good } from '../test-volume.ts'
import { DirectedVolume } from './directed.ts'
import { makePlan } from './plan.ts'
import { rootOf } from './stored.ts'

// Found by simulation (seed 4700014 of the shape distributed-stripe).
it('gets no second leader from a lookup that overlaps its rename', async () => {
  const plan = { ...makePlan(1, { shape: 'distribute' }), sets: 3, clients: 2 }
  const rig = await DirectedVolume.start({ ...plan, options: {}, volumeOptions: {} })
  const { cluster } = rig
  const [renamer, looker] = cluster.clients.map(({ volume }) => volume)
  const { distribution } = looker.graph.xlator('gv0-dht')
  const leadersOf = name =>
    [...cluster.bricks.keys()].filter(index =>
      rootOf(cluster.brick(index)).child(name).xattrs.has(distribution.mdsKey),
    )
  good(await rig.finish(renamer.mkdir('/first')))
  const [leader] = leadersOf('first')
  good(await rig.finish(looker.lookup('/')))
  const hashedOf = name => distribution.hashedChild(looker.graph.inodes.root, name).index
  const name = 'abcdefgh'.split('').find(each => hashedOf(each) !== leader)
  good(await rig.finish(renamer.rename('/first', `/${name}`)))

  // The leader gets the lookup only after the next rename.
  const child = distribution.children[leader]
  const lookup = child.lookup.bind(child)
  const renamed = Promise.withResolvers()
  child.lookup = (ctx, args) => renamed.promise.then(() => lookup(ctx, args))
  const looking = looker.lookup(`/${name}`)
  await rig.pass(100)
  good(await rig.finish(renamer.rename(`/${name}`, '/last')))
  renamed.resolve()
  await rig.finish(looking)
  expect(leadersOf('last')).toEqual([leader])
})
