import { LockType } from '@ashlar/core'
import { expect, it } from 'vitest'
import { LateGrants } from './late-grants.ts'

const lock = (start, lkOwner = 'a') => ({ type: LockType.WRLCK, start, len: 1n, lkOwner })

function started() {
  const grants = new LateGrants(bug => expect.unreachable(String(bug)))
  const [inode, events] = [{}, []]
  const undo = async () => void events.push('undone')
  const settled = () => new Promise(setImmediate)
  return { grants, inode, events, undo, settled }
}

it('undoes a late grant only after the repeated request has been recorded', async () => {
  const { grants, inode, events, undo, settled } = started()
  const repeated = grants.begin(inode, lock(0n))
  grants.add(inode, { flock: lock(0n), undo })
  await settled()
  expect(events).toEqual([])
  repeated.end()
  await settled()
  expect(events).toEqual(['undone'])
})

it('does not wait for another range, owner or graph', async () => {
  const { grants, inode, events, undo, settled } = started()
  grants.begin(inode, lock(5n))
  grants.begin(inode, lock(0n, 'b'))
  grants.begin({}, lock(0n))
  grants.add(inode, { flock: lock(0n), undo })
  await settled()
  expect(events).toEqual(['undone'])
})

it('holds a new request back until a running undo has ended', async () => {
  const { grants, inode, events, undo, settled } = started()
  grants.add(inode, { flock: lock(0n), undo: () => settled().then(undo) })
  await grants.begin(inode, lock(0n)).turn
  expect(events).toEqual(['undone'])
  expect(grants.begin(inode, lock(0n)).turn).toBeUndefined()
})
