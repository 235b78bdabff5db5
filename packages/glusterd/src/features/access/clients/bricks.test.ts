import { expect, test } from 'vitest'
import type { CommandContext } from '../../shared/command-context.ts'
import { describeUsers, type Refreshed } from './bricks.ts'

test('a mount on a server is named once, whatever address each brick sees', async () => {
  const pool = {
    state: { serverId: '1', peers: () => [{ uuid: '2' }] },
    hosts: { addressesOf: async () => ['203.0.113.2'] },
    nameOf: (uuid: string) => `server${uuid}`,
  }
  const seenBy = (server: string, ...hosts: string[]) => {
    const users = hosts.map(host => ({ address: `${host}:1023`, process: 'fuse' }))
    return { server, reply: { bricks: [{ users }] } }
  }
  const refreshed = [seenBy('1', '203.0.113.2', '203.0.113.9'), seenBy('2', '127.0.0.1')]
  expect(
    await describeUsers({ pool } as unknown as CommandContext, refreshed as Refreshed, () => true),
  ).toBe('203.0.113.9 (fuse), server2 (fuse)')
})
