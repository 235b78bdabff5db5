import { Dict, type Fd, type Fops, INTERNAL_FOP, LINKTO_KEY, ROOT_CTX } from '@ashlar/core'
import { expect, test } from 'vitest'
import { UPDATE_ATOMIC } from './glusterfs-keys.ts'
import { SHARD_BLOCK_SIZE_KEY } from './shard.ts'
import { mustReopen } from './unopened-writes.ts'

const MIGRATING = { mode: 0o103644, xattrs: [LINKTO_KEY], key: 'other', pid: 1 }

test.each([
  ['to a migrating file', true, {}],
  ['to a first shard', true, { key: UPDATE_ATOMIC, xattrs: [LINKTO_KEY, SHARD_BLOCK_SIZE_KEY] }],
  ['to a later shard', false, { key: UPDATE_ATOMIC }],
  ['to a destination', false, { mode: 0o101000 }],
  ["to a user's file with the mode of the marks", false, { xattrs: [] }],
  ['of replicate', false, { key: 'glusterfs.write-is-append' }],
  ['of a translator', false, { key: INTERNAL_FOP }],
  ['of self-heal', false, { pid: -6 }],
])('an anonymous write %s is refused: %s', async (_title, refused, difference) => {
  const { mode, xattrs, key, pid } = Object.assign({ ...MIGRATING }, difference as object)
  const child = {
    fstat: () => Promise.resolve({ ok: true, stat: { mode } }),
    fgetxattr: (_: unknown, { name }: { name: string }) =>
      Promise.resolve({ ok: xattrs.includes(name) }),
  } as unknown as Fops
  const write = { fd: {} as Fd, xdata: new Dict().setUint(key, 1) }
  expect(await mustReopen(child, { ...ROOT_CTX, pid }, write)).toBe(refused)
})
