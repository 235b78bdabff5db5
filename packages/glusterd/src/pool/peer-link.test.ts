import { silentLog, systemClock } from '@ashlar/core'
import { expect, onTestFinished, test, vi } from 'vitest'
import type { Peer } from '../model/definition/definition.ts'
import { FORMAT_MIN } from '../model/definition/format.ts'
import { PeerLink, type PeerLinkDeps } from './peer-link.ts'

function linkToServer2() {
  const call = vi.fn<() => Promise<object>>(async () => ({
    standing: 'member',
    format: FORMAT_MIN,
  }))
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
  return { link, call, dropIdle }
}

test('a call from a new address ends the wait for a heartbeat to the old one', async () => {
  const { link, call, dropIdle } = linkToServer2()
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

test.each([undefined, 6])('a peer of format %s is refused until it is upgraded', async format => {
  const { link, call } = linkToServer2()
  await link.checked
  call.mockResolvedValue({ standing: 'member', position: { generation: 9 }, format })
  await link.check()
  expect(link).toMatchObject({ connected: false, position: undefined })
  expect(link.refusal).toMatch(/^server2 is refused.* Upgrade it to 0\.5\.0 or later$/)
  call.mockResolvedValue({ standing: 'member', format: FORMAT_MIN })
  await link.check()
  expect(link).toMatchObject({ connected: true, refusal: undefined })
})
