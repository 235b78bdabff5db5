import { Errno } from '@ashlar/core'
import { expect, it } from 'vitest'
import { ClientLocks } from './client-locks.ts'
import { PosixLocks } from './posix-locks.ts'

const lockOf = (owner, write) => ({
  owner,
  client: owner,
  claimant: owner,
  start: 0n,
  end: 9n,
  write,
})

it('finds the deadlock that the late grant of a shared lock completes', async () => {
  const locks = new PosixLocks(new ClientLocks())
  for (const owner of ['rival', 'reader'])
    expect(locks.acquire(lockOf(owner, false), false)).toBe(0)
  const upgrades = ['late', 'rival'].map(async owner => locks.acquire(lockOf(owner, true), true))
  expect(locks.acquire(lockOf('late', false), false)).toBe(0)
  expect(locks.blocked.map(({ owner }) => owner)).toEqual(['rival'])
  for (const owner of ['late', 'reader']) locks.closed(owner)
  expect(await Promise.all(upgrades)).toEqual([Errno.EDEADLK, 0])
})
