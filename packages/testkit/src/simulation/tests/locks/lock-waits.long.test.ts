/** Calls that wait for a lock: none waits for its own, and none leaves a lock behind. */

import { EntrylkCommand, EntrylkType, inodeLoc, LockCommand, LockType } from '@ashlar/core'
import { expect, it } from 'vitest'
import { good } from '../../../test-volume.ts'
import { DirectedVolume } from '../../directed.ts'
import { patientPlan } from '../../lost-locks.ts'
import { rootOf } from '../../stored.ts'

// Found by simulation (seed 4510506).
it('a rename does not wait for its own lock when a lookup heals its directory', async () => {
  const rig = await DirectedVolume.start({ ...patientPlan('distribute'), sets: 3 })
  const { cluster } = rig
  const { volume } = rig.client(0)
  good(await rig.finish(volume.mkdir('/p')))
  await rig.finish(volume.write('/p/a', 'data'))
  good(await rig.finish(volume.link('/p/a', '/a')))
  const [source, target, parent] = await rig.finish(
    Promise.all(['/a', '/p/a', '/p'].map(path => volume.present(path))),
  )
  const { distribution } = volume.graph.xlator('gv0-dht')
  const empty = distribution.children.find(
    child =>
      rootOf(cluster.brick(child.index)).child('p').entries.size === 0 &&
      child !== distribution.hashedChild(parent.parent, 'p'),
  )
  // An rmdir has failed halfway, and drops the layout while the rename holds its locks.
  good(await rig.finish(empty.rmdir(volume.ctx, { loc: parent, xflags: 0 })))
  const { transactionOwner } = distribution
  distribution.transactionOwner = () => {
    distribution.transactionOwner = transactionOwner
    distribution.states.set(parent.inode, undefined)
    return distribution.transactionOwner()
  }
  good(await rig.finish(volume.top.rename(volume.ctx, { oldloc: source, newloc: target })))
  expect(String(await rig.finish(rig.client(1).volume.read('/p/a')))).toBe('data')
})

const flock = type => ({ type, whence: 0, start: 0n, len: 0n, pid: 1, lkOwner: 'owner' })
const range = locks =>
  locks
    ? { command: LockCommand.SETLKW, flock: flock(LockType.WRLCK) }
    : { command: LockCommand.SETLK, flock: flock(LockType.UNLCK) }
const inodelk = (fd, locks) => ({ loc: inodeLoc(fd.inode), domain: 'test', ...range(locks) })

it.each([
  ['lk', (on, ctx, fd, locks) => on.lk(ctx, { fd, ...range(locks) })],
  ['inodelk', (on, ctx, fd, locks) => on.inodelk(ctx, inodelk(fd, locks))],
  [
    'inodelk in a compound',
    async (on, ctx, fd, locks) => {
      const steps = [
        { fop: 'inodelk', args: inodelk(fd, locks) },
        { fop: 'fstat', args: { fd } },
      ]
      return good(await on.compound(ctx, { steps })).replies[0]
    },
  ],
  [
    'entrylk',
    (on, ctx, fd, locks) =>
      on.entrylk(ctx, {
        loc: inodeLoc(fd.inode.table.root),
        domain: 'test',
        name: 'f',
        type: EntrylkType.WRLCK,
        command: locks ? EntrylkCommand.LOCK : EntrylkCommand.UNLOCK,
      }),
  ],
])('a blocked %s outlasts the frame timeout', async (_, request) => {
  const plan = { ...patientPlan('distribute', { 'network.frame-timeout': '60' }), sets: 1 }
  const rig = await DirectedVolume.start(plan)
  await rig.finish(rig.client(0).volume.write('/f', ''))
  const [holder, waiter] = await rig.finish(
    Promise.all(
      rig.cluster.clients.map(async ({ volume }) => {
        const fd = await volume.open('/f')
        const [on] = volume.graph.xlator('gv0-dht').distribution.children
        return locks => request(on, { ...volume.ctx, lkOwner: 'owner' }, fd, locks)
      }),
    ),
  )
  good(await rig.finish(holder(true)))
  const waiting = waiter(true)
  expect(await rig.endsWithin(120_000, waiting)).toBe(false)
  good(await rig.finish(holder(false)))
  good(await rig.finish(waiting))
})
