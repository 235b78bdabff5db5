/** Healing a directory's extended attributes while others change them. */

import {
  Dict,
  inodeLoc,
  InodeTable,
  ROOT_CTX,
  type FopArgs,
  type Reply,
  type Subvolume,
} from '@ashlar/core'
import { expect, test } from 'vitest'
import { healXattrs } from './heal-xattrs.ts'
import type { Distribution } from '../volume.ts'

const KEY = 'trusted.glusterfs.dht.mds'

test('a concurrent xattr change that misses a subvolume stays counted', async () => {
  let counter = -1
  let reads = 0
  const copy = {
    getxattr: () => Promise.resolve({ ok: true, dict: new Dict() }),
    fsyncdir: () => Promise.resolve({ ok: true }),
  } as unknown as Subvolume
  const mds = {
    fsyncdir: () => Promise.resolve({ ok: true }),
    getxattr(_: unknown, { name }: FopArgs['getxattr']): Promise<Reply<'getxattr'>> {
      const value = Buffer.alloc(4)
      value.writeInt32BE(counter)
      if (name === KEY) return Promise.resolve({ ok: true, dict: new Dict().setBytes(KEY, value) })
      reads += 1
      // Just after we have looked for the last time.
      if (reads === 2) counter -= 1
      return Promise.resolve({ ok: true, dict: new Dict() })
    },
    xattrop(_: unknown, { dict }: FopArgs['xattrop']): Promise<Reply<'xattrop'>> {
      counter += dict.getBytes(KEY)?.readInt32BE(0) ?? 0
      return Promise.resolve({ ok: true, dict: new Dict() })
    },
    setxattr(_: unknown, { dict }: FopArgs['setxattr']): Promise<Reply<'setxattr'>> {
      counter = dict.getBytes(KEY)?.readInt32BE(0) ?? counter
      return Promise.resolve({ ok: true })
    },
  } as unknown as Subvolume
  const inodes = new InodeTable({ name: 'test', lruLimit: 0 })
  const self = { inodes, anonymousFd: () => ({ unref() {} }) }
  const volume = { children: [copy, mds], mdsKey: KEY, self } as unknown as Distribution
  await healXattrs(volume, ROOT_CTX, inodeLoc(inodes.root), mds, counter)
  expect(counter).not.toBe(0)
})
