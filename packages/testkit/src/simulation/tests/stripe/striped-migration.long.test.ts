/** A striped file keeps its geometry on every subvolume, although new files get another. */

import { Dict, OpenFlag } from '@ashlar/core'
import { expect, it } from 'vitest'
import { good } from '../../../test-volume.ts'
import { withOptions } from '../../definition.ts'
import { DirectedVolume } from '../../directed.ts'
import { MIGRATE_DATA } from '../../oracle/claims.ts'
import { makePlan } from '../../plan.ts'
import { holdsData, rootOf } from '../../stored.ts'

/** As for a shard: the client uses the inode without opening it or looking it up. */
const anonymousFd = (volume, inode) =>
  volume.graph.xlator('gv0-dht').distribution.self.anonymousFd(inode, OpenFlag.RDWR)

/** A file of four blocks on two stripes of two bricks, after which the volume's block size has doubled. */
async function start() {
  const base = makePlan(1, { shape: 'distributed-stripe' })
  const stripe = { count: 2, coalesce: true }
  const rig = await DirectedVolume.start({
    ...base,
    stripe,
    sets: 4,
    clients: 3,
    options: {},
    volumeOptions: {},
  })
  const { cluster } = rig
  const [writer, mover, reader] = cluster.clients.map(({ volume }) => volume)
  const block = base.blockBytes / 2
  const content = Buffer.from(['a', 'b', 'c', 'd'].map(letter => letter.repeat(block)).join(''))
  const file = { path: '/f', content }
  await rig.finish(writer.write(file.path, String(content)))
  const options = { 'cluster.stripe-block-size': String(2 * block) }
  cluster.publish(withOptions(cluster.definition, options))
  for (const client of cluster.clients) await rig.finish(cluster.update(client))

  const entryOn = subvolume => {
    const root = rootOf(cluster.brick(2 * subvolume))
    return root.entries.has(file.path.slice(1)) ? root.child(file.path.slice(1)) : undefined
  }
  const place = () => [0, 1].find(each => entryOn(each) !== undefined && holdsData(entryOn(each)))
  let renames = 0
  const rename = async () => {
    expect(renames).toBeLessThan(100)
    good(await rig.finish(mover.rename(file.path, (file.path = `/n${renames++}`))))
  }
  const hasLinkto = () => entryOn(1 - place()) !== undefined
  /** Gives the file a name that hashes to the other subvolume. */
  const misplace = async () => {
    do await rename()
    while (!hasLinkto())
  }
  const migrate = () =>
    rig.finish(mover.setxattr(file.path, { [MIGRATE_DATA]: Buffer.from('force') }))
  const move = async () => {
    const before = place()
    await misplace()
    good(await migrate())
    expect(place()).toBe(1 - before)
  }
  const expectContent = async () => {
    await rig.pass(5000)
    expect(await rig.finish(reader.read(file.path))).toBe(String(content))
  }
  const steps = { rename, misplace, migrate, move }
  return { rig, cluster, writer, block, file, place, hasLinkto, expectContent, ...steps }
}

it('keeps the writes during two migrations', async () => {
  const { rig, cluster, writer, block, file, move, expectContent } = await start()
  const fd = await rig.finish(writer.open(file.path))
  let isRunning = true
  const writing = (async () => {
    for (let at = block; isRunning; at = block + ((at + 1) % block)) {
      good(await writer.writeFd(fd, 'X', at))
      good(await writer.top.fsync(writer.ctx, { fd, datasync: false }))
      file.content.write('X', at)
      await cluster.timeline.sleep(1)
    }
  })()
  await move()
  await move()
  isRunning = false
  await rig.finish(writing)
  await expectContent()
})

it.each([0, 90_000])(
  'keeps the write of a client that has missed two migrations %i ms apart',
  async ms => {
    const { rig, writer, block, file, move, expectContent } = await start()
    const { inode } = await rig.finish(writer.present(file.path))
    const fd = anonymousFd(writer, inode)
    await move()
    await rig.pass(ms)
    await move()
    good(await rig.finish(writer.writeFd(fd, 'X', block)))
    good(await rig.finish(writer.top.fsync(writer.ctx, { fd, datasync: false })))
    file.content.write('X', block)
    await expectContent()
  },
)

// Found by the torture test (seed 682159).
it('returns to a subvolume on which a leftover link has kept a piece', async () => {
  const { rig, cluster, writer, file, place, move, expectContent } = await start()
  const second = writer.graph.xlator(cluster.childName(2 * place() + 1))
  const oldloc = await rig.finish(writer.present(file.path))
  const newloc = await rig.finish(writer.free('/leftover'))
  good(
    await rig.finish(
      second.link(writer.ctx, { oldloc, newloc: { ...newloc, inode: oldloc.inode } }),
    ),
  )
  await move()
  await move()
  await expectContent()
})

/** Gives the file a linkto file with the geometry of a new file, as 0.4.0 has done. The writer has seen it. */
async function withOldLinkto() {
  const context = await start()
  const { rig, cluster, writer, block, file, place, misplace } = context
  const other = 1 - place()
  await misplace()
  const loc = await rig.finish(writer.present(file.path))
  const key = `trusted.gv0-stripe-${other}.stripe-size`
  const dict = new Dict().setBytes(key, Buffer.from(`${2 * block}\0`))
  for (const piece of [0, 1]) {
    const child = writer.graph.xlator(cluster.childName(2 * other + piece))
    good(await rig.finish(child.setxattr(writer.ctx, { loc, dict, flags: 0 })))
  }
  const stripe = writer.graph.xlator(`gv0-stripe-${other}`)
  good(await rig.finish(stripe.lookup(writer.ctx, { loc })))
  return { ...context, stripe, loc }
}

it('is not migrated onto a linkto file with another geometry', async () => {
  const { place, migrate, expectContent } = await withOldLinkto()
  const source = place()
  expect((await migrate()).ok).toBe(false)
  expect(place()).toBe(source)
  await expectContent()
})

it('does not use the geometry of a linkto file that has since been replaced', async () => {
  const { rig, writer, block, stripe, loc, rename, hasLinkto, move } = await withOldLinkto()
  while (hasLinkto()) await rename()
  await move()
  const fd = anonymousFd(writer, loc.inode)
  const read = await rig.finish(stripe.readv(writer.ctx, { fd, offset: block, size: 1, flags: 0 }))
  expect(String(good(read).data)).toBe('b')
})
