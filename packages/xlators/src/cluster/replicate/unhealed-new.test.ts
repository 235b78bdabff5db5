/** What was made while a brick was away, with that one back and not healed, and another one lost. */

import { Errno, inodeLoc, OpenFlag } from '@ashlar/core'
import { BrickSet, errnoOf, good, type SetGraph } from '@ashlar/testkit'
import { afterEach, beforeEach, expect, it } from 'vitest'
import { replicate } from './index.ts'

const OPTIONS = {
  'quorum-type': 'auto',
  'data-self-heal': 'off',
  'metadata-self-heal': 'off',
  'entry-self-heal': 'off',
}

let bricks: BrickSet
let client: SetGraph
beforeEach(async () => {
  bricks = await BrickSet.start({ count: 3 })
  client = await bricks.join(replicate, OPTIONS)
})
afterEach(() => bricks.stop())

async function read(path: string): Promise<string | Errno> {
  const { volume } = client
  const loc = inodeLoc(await volume.inode(path))
  const fd = volume.graph.openFd(loc.inode, { flags: OpenFlag.RDONLY, pid: 1 })
  try {
    const opened = await volume.top.open(volume.ctx, { loc, fd, flags: fd.flags })
    if (!opened.ok) return opened.errno
    const reply = await volume.top.readv(volume.ctx, { fd, size: 99, offset: 0, flags: 0 })
    return reply.ok ? reply.data.toString() : reply.errno
  } finally {
    fd.unref()
  }
}

// Found with bricks killed in turn: two of three were there, one with all of the file, and it could not be read.
it.each(['/new', '/made/new'])('can be read from the only good replica: %s', async path => {
  const { volume } = client
  await client.cut(1)
  good(await volume.mkdir('/made'))
  await volume.write(path, 'content')
  await client.reconnect(1)
  await client.cut(2)
  expect(await read(path)).toBe('content')
  expect(good(await volume.lookup(path)).stat.size).toBe(7)
  const fd = await volume.open(path, OpenFlag.RDWR).catch(() => undefined)
  expect(fd).toBeUndefined()
})

it('a removed file is not read from a brick that missed the removal', async () => {
  const { volume } = client
  await client.cut(1)
  await volume.write('/file', 'content')
  const { inode } = await volume.loc('/file')
  await client.reconnect(1)
  // The second brick, which has missed the file, and the third have removed it without the first.
  for (const index of [1, 2]) await bricks.blame(index, '/', 0, [0, 0, 1], ['file'])
  good(await bricks.brick(2).unlink('/file'))
  await client.cut(2)
  const reply = await volume.top.stat(volume.ctx, { loc: inodeLoc(inode) })
  expect(errnoOf(reply)).toBe(Errno.ENOTCONN)
})
