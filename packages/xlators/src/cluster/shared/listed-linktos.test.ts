import { EMPTY_IATT, Errno, failure, hasLinktoMode, LINKTO_MODE, S_IFREG } from '@ashlar/core'
import { good, scratchStorage, SocketBrick } from '@ashlar/testkit'
import { expect, onTestFinished, test } from 'vitest'
import { confirmingLinktos } from './listed-linktos.ts'

test('an apparent linkto file whose lookup fails stays hidden only if it has been removed', async () => {
  const brick = await SocketBrick.start({ layers: [scratchStorage] })
  onTestFinished(() => brick.stop())
  const { ctx, graph } = await brick.mount()
  const entries = ['ENOENT', 'EIO', 'ENOTCONN'].map(name => ({
    name,
    stat: EMPTY_IATT,
    mode: S_IFREG | LINKTO_MODE,
  }))
  const set = confirmingLinktos({
    readdirp: async () => ({ ok: true, entries }),
    lookup: async (_, { loc }) => failure(Errno[loc.name]),
  })
  const listed = good(await set.readdirp(ctx, { fd: { inode: graph.inodes.root } }))
  expect(listed.entries.filter(hasLinktoMode).map(({ name }) => name)).toEqual(['ENOENT'])
})
