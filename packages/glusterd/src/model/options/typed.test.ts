import { expect, test } from 'vitest'
import { storedSetting } from './typed.ts'

test.each([
  ['features.shard-block-size', '64MiB', '64MB'],
  ['cluster.min-free-disk', '1.5 GiB', '1536MB'],
  ['cluster.min-free-disk', '2.5', '2.5'],
  ['cluster.stripe-block-size', '*.img:1MiB,128KiB', '*.img:1MB,128KB'],
  ['performance.cache-size', '1024mb', '1024mb'],
  ['network.ping-timeout', '1min', '1min'],
  ['network.ping-timeout', '2 minutes', '120'],
  ['features.default-retention-period', '7d', '604800'],
  ['cluster.heal-timeout', '10min', '600'],
  ['diagnostics.fop-sample-interval', '1m', '1m'],
  ['network.inode-lru-limit', '100 000', '100000'],
  ['storage.create-mask', '0755', '0755'],
  ['user.note', '1,5 GiB', '1,5 GiB'],
])('%s %s is stored as %s', (key, value, stored) => {
  expect(storedSetting({ key, value }).value).toBe(stored)
})

test.each([
  ['performance.cache-size', '1,5GB'],
  ['features.default-retention-period', '6m'],
])('%s %s is ambiguous', (key, value) => {
  expect(() => storedSetting({ key, value })).toThrow('ambiguous')
})
