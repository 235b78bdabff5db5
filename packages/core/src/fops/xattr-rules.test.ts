import { expect, test } from 'vitest'
import { xattrRules } from './xattr-rules.ts'

test.each([
  ['user.a', 'healed healedFromMds migrated', 'permitted'],
  ['security.NTACL', 'healed migrated', 'permitted'],
  ['security.selinux', 'healedFromMds migrated', 'permitted'],
  ['trusted.mine', 'healed migrated', 'permitted'],
  ['trusted.gfid', 'hidden', 'brick'],
  ['trusted.gfid2path.0123', 'hidden', 'permitted'],
  ['trusted.afr.v-client-0', '', 'permitted'],
  ['trusted.glusterfs.dht', 'healed', 'any-client'],
  ['trusted.glusterfs.dht.linkto', 'healed', 'permitted'],
  ['trusted.glusterfs.mdata', 'healedFromMds hidden', 'any-client'],
  ['trusted.glusterfs.0123.xtime', '', 'permitted'],
  ['trusted.v-stripe-0.stripe-size', 'healed', 'permitted'],
  ['trusted.distribute.migrate-data', 'hidden', 'permitted'],
  ['link-count', 'migrated', 'permitted'],
])('%s is [%s], with the writer %s', (name, expected, expectedWriter) => {
  const { writer, ...flags } = xattrRules(name)
  const set = Object.entries(flags).flatMap(([flag, on]) => (on ? [flag] : []))
  expect([set.join(' '), writer]).toEqual([expected, expectedWriter])
})
