import { Privilege, ROOT_CTX } from '@ashlar/core'
import { decodePrivileges } from '@ashlar/formats'
import { expect, test } from 'vitest'
import { Link } from './link.ts'

test('privileges go only to a brick that will not take them for groups', () => {
  const privileges = { effective: Privilege.CHOWN, uids: [[0, 9]], gids: [[0, 9]] } as const
  const caller = { privileges, uid: 3000, gid: 3000, groups: [3001] }
  const self = { options: { 'send-gids': true }, graph: { process: {} } }
  const sent = (isAshlar: boolean) => {
    const link = { self, peer: { capabilities: { isAshlar } } }
    return Link.prototype.credential.call(link, { ...ROOT_CTX, ...caller })
  }
  expect(decodePrivileges(sent(true))).toEqual(caller)
  expect(sent(false).groups).toEqual([3001])
})
