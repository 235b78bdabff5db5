import { ROOT_GFID, SHARD_DIRECTORY_GFID } from '@ashlar/core'
import { expect, test } from 'vitest'
import { isReplicatedName, isReplicatedXattr } from './rules.ts'

test('reserved names are omitted only in the root', () => {
  const names = ['.glusterfs', '.shard', '.landfill', '.geo-replication-staging', 'lost+found']
  expect(names.filter(name => isReplicatedName(ROOT_GFID, name))).toEqual(['lost+found'])
  expect(names.filter(name => isReplicatedName(SHARD_DIRECTORY_GFID, name))).toEqual(names)
})

test("only users' xattrs are replicated", () => {
  const users = ['user.a', 'trusted.a', 'security.selinux', 'system.posix_acl_access']
  const internal = [
    'user.trusted.gfid',
    'trusted.gfid',
    'trusted.distribute.fix.layout',
    'trusted.io-stats-dump',
    'trusted.replace-brick',
    'trusted.SGI_ACL_FILE',
    'trusted.glusterfs.shard.file-size',
    'trusted.glusterfs.shard.block-size',
    'trusted.afr.dirty',
    'system.other',
  ]
  expect([...users, ...internal].filter(isReplicatedXattr)).toEqual(users)
})
