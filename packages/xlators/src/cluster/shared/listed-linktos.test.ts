import {
  Dict,
  direntType,
  EMPTY_IATT,
  Errno,
  failure,
  hasLinktoMode,
  LINKTO_KEY,
  LINKTO_MODE,
  S_IFREG,
} from '@ashlar/core'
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

// Found by simulation (seed 4490568).
test('a linkto file that the listing brick cannot read is recognized from the other bricks', async () => {
  const brick = await SocketBrick.start({ layers: [scratchStorage] })
  onTestFinished(() => brick.stop())
  const { ctx, graph } = await brick.mount()
  const entries = [{ name: 'f', type: direntType(S_IFREG), stat: EMPTY_IATT }]
  const stat = Object.assign(EMPTY_IATT.clone(), { mode: S_IFREG | LINKTO_MODE })
  const set = confirmingLinktos({
    readdirp: async () => ({ ok: true, entries }),
    lookup: async (_, { xdata }) => ({
      ok: true,
      stat,
      xdata: xdata?.has(LINKTO_KEY) ? new Dict().setString(LINKTO_KEY, 'other') : undefined,
    }),
  })
  const xdata = new Dict().setUint(LINKTO_KEY, 256)
  const listed = good(await set.readdirp(ctx, { fd: { inode: graph.inodes.root }, xdata }))
  const [{ mode, dict }] = listed.entries
  expect([mode, dict?.getString(LINKTO_KEY)]).toEqual([stat.mode, 'other'])
})
