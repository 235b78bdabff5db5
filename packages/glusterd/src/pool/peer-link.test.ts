import { silentLog, systemClock } from '@ashlar/core'
import { expect, onTestFinished, test, vi } from 'vitest'
import type { Peer } from '../model/definition/definition.ts'
import { PeerLink, type PeerLinkDeps } from './peer-link.ts'

test('a call from a new address ends the wait for a heartbeat to the old one', async () => {
  const call = vi.fn<() => Promise<object>>(async () => ({ standing: 'member' }))
  const dropIdle = vi.fn<() => void>()
  const deps = {
    env: { clock: systemClock, log: silentLog },
    client: { call, dropIdle },
    hosts: { addressesOf: async () => [] },
    observed: async () => {},
  }
  const peer = { hostnames: ['server2'], fingerprint: 'key' } as unknown as Peer
  const link = new PeerLink(peer, deps as unknown as PeerLinkDeps)
  onTestFinished(() => link.stop())
  await link.checked
  link.heardFrom('10.0.0.2')
  await new Promise<void>(sent => {
    call.mockImplementationOnce(() => new Promise(() => sent()))
    link.recheck()
  })
  expect(dropIdle).not.toHaveBeenCalled()
  link.heardFrom('10.0.0.102')
  await link.check()
  expect(dropIdle).toHaveBeenCalledOnce()
  expect(link.responsive).toBe(true)
})
