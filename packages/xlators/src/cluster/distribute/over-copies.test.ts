/** A distributed-replicated volume in one process: two sets of two copies each. */

import { mkdtemp, rm } from 'node:fs/promises'
import { xlators } from '@ashlar/host'
import {
  breakableLink,
  good,
  linkOf,
  lockedBrick,
  scratchParent,
  TestVolume,
} from '@ashlar/testkit'
import { expect, it, onTestFinished } from 'vitest'

const BRICKS = 4
const FILES = 24

async function start(home: string): Promise<TestVolume> {
  const bricks = Array.from({ length: BRICKS }, (_, i) => {
    return `${lockedBrick(i, `${home}/${i}`)}
volume index-${i}
  type features/index
  option index-base ${home}/${i}/.glusterfs/indices
  option xattrop-pending-watchlist trusted.afr.gv0-
  option xattrop-dirty-watchlist trusted.afr.dirty
  subvolumes locks-${i}
end-volume
volume gv0-client-${i}
  type testing/link
  subvolumes index-${i}
end-volume`
  })
  const sets = [0, 1].map(
    i => `
volume gv0-replicate-${i}
  type cluster/replicate
  subvolumes gv0-client-${i * 2} gv0-client-${i * 2 + 1}
end-volume`,
  )
  const volume = await TestVolume.start({
    definitions: [...xlators.values(), breakableLink],
    volfile: `${bricks.join('')}${sets.join('')}
volume gv0-dht
  type cluster/distribute
  subvolumes gv0-replicate-0 gv0-replicate-1
end-volume`,
  })
  good(await volume.lookup('/'))
  return volume
}

// Seen with a real client beside ours, once: each file that had been renamed was listed twice.
it('lists a renamed file once while a heal is pending', async () => {
  const home = await mkdtemp(`${scratchParent()}/ashlar-over-copies-`)
  onTestFinished(() => rm(home, { recursive: true }))
  const first = await start(home)
  const names = Array.from({ length: FILES }, (_, i) => `kept-${i}`)
  good(await first.mkdir('/w'))
  for (const [i, name] of names.entries()) {
    await first.write(`/w/${i}`, 'content')
    good(await first.rename(`/w/${i}`, `/w/${name}`))
  }
  // A brick of each set misses something: nothing is known of any copy until it is healed.
  for (const index of [1, 3]) linkOf(first.graph.xlator(`gv0-client-${index}`))?.cut()
  good(await first.mkdir('/missed'))
  await first.stop()

  const second = await start(home)
  onTestFinished(() => second.stop())
  expect((await second.names('/w')).toSorted()).toEqual(names.toSorted())
})
