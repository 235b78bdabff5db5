import { Dict, Errno, failure, Iatt, inodeLoc, OpenFlag, SetAttr, XattrFlag } from '@ashlar/core'
import { ChangeKind, decodeCounters } from '@ashlar/formats'
import { BrickSet, errnoOf, good, type SetGraph } from '@ashlar/testkit'
import { afterEach, beforeEach, describe, expect, it, vi } from 'vitest'
import { replicate } from '../index.ts'

type Counters = readonly [number, number, number]

/** For what nobody waits for. */
const DONE_MS = 5000

let bricks: BrickSet
let client: SetGraph
beforeEach(async () => {
  bricks = await BrickSet.start({ count: 3 })
  client = await bricks.join(replicate, {
    'data-self-heal': 'off',
    'metadata-self-heal': 'off',
    'entry-self-heal': 'off',
  })
  await bricks.write('/file', 'content')
})
afterEach(() => bricks.stop())

/**
 * The second brick is known to be outdated, the third is away; and between the client's look at the
 * copies and its lock another client has had the others blame the first: the third has all, alone.
 */
async function outdate(path: string, counters: Counters, lock: string): Promise<void> {
  await client.volume.inode(path)
  for (const index of [0, 2]) await bricks.blame(index, path, 1, counters)
  await client.cut(2)
  let blamed = false
  client.faultInjector(0).interfere(async fop => {
    if (fop !== lock || blamed) return undefined
    blamed = true
    for (const index of [1, 2]) await bricks.blame(index, path, 0, counters)
    return undefined
  })
}

/** What the first two hold against the third. */
function heldAgainstThird(path: string, kind: ChangeKind): number[] {
  return [0, 1].map(index => {
    const bytes = bricks.xattr(index, path, `trusted.afr.${bricks.childName(2)}`)
    return bytes === undefined ? 0 : decodeCounters(bytes)[kind]
  })
}

// Found by appends of two clients, each of which had lost another brick, while a third was full: all
// three accused each other, in a volume with quorum.
it('a write that only stale replicas took does not blame the good replica', async () => {
  await outdate('/file', [1, 0, 0], 'inodelk')
  const { volume } = client
  const fd = await volume.open('/file')
  expect(errnoOf(await volume.writeFd(fd, 'changed'))).toBe(Errno.EIO)
  fd.unref()
  expect(heldAgainstThird('/file', ChangeKind.DATA)).toEqual([0, 0])
})

// Taken back where it was never noted, it came below zero, which no heal clears.
it('a brick whose pre-op failed is not rolled back', async () => {
  await bricks.stop()
  bricks = await BrickSet.start({ count: 4 })
  client = await bricks.join(replicate, { 'data-self-heal': 'off' })
  await bricks.write('/file', 'content')
  const { volume } = client
  const fd = await volume.open('/file')
  await client.cut(3)
  let blamed = false
  client.faultInjector(0).interfere(async fop => {
    if (fop !== 'inodelk' || blamed) return undefined
    blamed = true
    for (const index of [0, 1]) await bricks.blame(index, '/file', 1 - index, [1, 0, 0])
    return undefined
  })
  let refused = false
  client.faultInjector(2).interfere(async fop => {
    if (fop !== 'fxattrop' || refused) return undefined
    refused = true
    return failure(Errno.ENOSPC)
  })
  expect(errnoOf(await volume.writeFd(fd, 'changed'))).toBe(Errno.EIO)
  fd.unref()
  expect(refused).toBe(true)
  const held = [0, 1, 2].map(index => {
    const bytes = bricks.xattr(index, '/file', `trusted.afr.${bricks.childName(3)}`)
    return bytes === undefined ? 0 : decodeCounters(bytes)[ChangeKind.DATA]
  })
  expect(held).toEqual([0, 0, 0])
})

describe('a change that all bricks reject, and whose pre-op failed on one', () => {
  /** The third brick is away; the first notes what the second cannot, and neither does the change. */
  async function refuse(change: string): Promise<void> {
    await client.cut(2)
    let full = true
    client
      .faultInjector(0)
      .interfere(async fop => (fop === change ? failure(Errno.ENOSPC) : undefined))
    client.faultInjector(1).interfere(async fop => {
      if (fop !== 'xattrop' || !full) return undefined
      // It has room again when the marks are taken back.
      full = false
      return failure(Errno.ENOSPC)
    })
  }
  const dirt = (path: string): string[] =>
    [0, 1].map(
      index => bricks.xattr(index, path, 'trusted.afr.dirty')?.toString('hex') ?? '0'.repeat(24),
    )
  const nothing = (path: string, kind: ChangeKind) => () => {
    expect(heldAgainstThird(path, kind)).toEqual([0, 0])
    expect(dirt(path)).toEqual(['0'.repeat(24), '0'.repeat(24)])
  }

  it('an entry', async () => {
    await refuse('mkdir')
    expect(errnoOf(await client.volume.mkdir('/new'))).toBe(Errno.ENOSPC)
    await vi.waitFor(nothing('/', ChangeKind.ENTRY), DONE_MS)
  })

  it('attributes', async () => {
    await refuse('setattr')
    const loc = inodeLoc(await client.volume.inode('/file'))
    const stat = Object.assign(new Iatt(), { mode: 0o100600 })
    const { volume } = client
    const reply = await volume.top.setattr(volume.ctx, { loc, stat, valid: SetAttr.MODE })
    expect(errnoOf(reply)).toBe(Errno.ENOSPC)
    await vi.waitFor(nothing('/file', ChangeKind.METADATA), DONE_MS)
  })
})

it('a metadata change that only stale replicas took does not blame the good replica', async () => {
  await outdate('/file', [0, 1, 0], 'inodelk')
  const { volume } = client
  const loc = inodeLoc(await volume.inode('/file'))
  const stat = Object.assign(new Iatt(), { mode: 0o100600 })
  const reply = await volume.top.setattr(volume.ctx, { loc, stat, valid: SetAttr.MODE })
  expect(errnoOf(reply)).toBe(Errno.EIO)
  expect(heldAgainstThird('/file', ChangeKind.METADATA)).toEqual([0, 0])
})

it('no entry is removed while the only good replica of its directory is down', async () => {
  await outdate('/', [0, 0, 1], 'entrylk')
  expect(errnoOf(await client.volume.unlink('/file'))).toBe(Errno.EIO)
  expect(await bricks.brick(0).names('/')).toEqual(['file'])
  await expect.poll(() => heldAgainstThird('/', ChangeKind.ENTRY)).toEqual([0, 0])
})

// Found with the only good copy lost while a name was being made: all three accused each other.
it.each([
  ['a file', (path: string) => client.volume.create(path).then(({ reply }) => errnoOf(reply))],
  ['a directory', (path: string) => client.volume.mkdir(path).then(errnoOf)],
  ['a symlink', (path: string) => client.volume.symlink(path, 'target').then(errnoOf)],
  ['another name', (path: string) => client.volume.link('/file', path).then(errnoOf)],
])(
  'no entry is created while the only good replica of its directory is down: %s',
  async (_what, make) => {
    await outdate('/', [0, 0, 1], 'entrylk')
    expect(await make('/new')).toBe(Errno.EIO)
    for (const index of [0, 1]) expect(await bricks.brick(index).names('/')).toEqual(['file'])
    await expect.poll(() => heldAgainstThird('/', ChangeKind.ENTRY)).toEqual([0, 0])
  },
)

// Renames over files replace a linkto file: the old one went with what was taken away again, and nothing led to
// the file any more.
it('a rename target stays while the only good replica of its directory is down', async () => {
  const gfids = [await bricks.write('/old', ''), await bricks.write('/new', '')]
  await client.volume.inode('/old')
  await outdate('/', [0, 0, 1], 'entrylk')
  expect(errnoOf(await client.volume.rename('/old', '/new'))).toBe(Errno.EIO)
  for (const index of [0, 1]) {
    const left = ['/old', '/new'].map(path => bricks.brick(index).stat(path))
    expect((await Promise.all(left)).map(({ gfid }) => gfid)).toEqual(gfids)
  }
})

it('reports that the stale replicas are full', async () => {
  for (const full of [0, 2]) {
    await bricks.blame(1, '/', full, [0, 0, 1])
    client
      .faultInjector(full)
      .interfere(async fop => (fop === 'mkdir' ? failure(Errno.ENOSPC) : undefined))
  }
  expect(errnoOf(await client.volume.mkdir('/new'))).toBe(Errno.ENOSPC)
})

describe('with one good and one stale replica of a directory reachable', () => {
  /** The third brick has missed two names and the removal of one; then the first is lost. */
  beforeEach(async () => {
    await bricks.mkdir('/d')
    await bricks.mkdir('/d/made', [0, 1])
    await bricks.write('/d/made/file', 'text', [0, 1])
    await bricks.write('/d/file', 'text', [0, 1])
    await bricks.write('/d/removed', 'text', [2])
    for (const index of [0, 1]) await bricks.blame(index, '/d', 2, [0, 0, 1])
    await client.cut(0)
  })

  // Found with two sets: distribute took ENOENT for a copy that had gone, and removed the other set's.
  it('a non-empty directory is neither reported as missing nor removed', async () => {
    expect(errnoOf(await client.volume.rmdir('/d/made'))).toBe(Errno.ENOTCONN)
    expect(await bricks.brick(1).names('/d/made')).toEqual(['file'])
  })

  it('a file stays that too few bricks could remove', async () => {
    expect(errnoOf(await client.volume.unlink('/d/file'))).toBe(Errno.ENOTCONN)
    expect(await bricks.brick(1).names('/d')).toEqual(['file', 'made'])
  })

  it('a file that too few bricks can open is not reported as missing', async () => {
    const { volume } = client
    const { inode } = await volume.loc('/d/file')
    const fd = volume.graph.openFd(inode, { flags: OpenFlag.RDWR, pid: 1 })
    const reply = await volume.top.open(volume.ctx, { loc: inodeLoc(inode), fd, flags: fd.flags })
    expect(errnoOf(reply)).toBe(Errno.ENOTCONN)
    fd.unref()
  })

  it('an xattr that only the stale replica has is not reported as existing', async () => {
    await bricks.write('/d/attributed', 'text')
    const dict = new Dict().setString('user.old', 'value')
    const old = bricks.brick(2)
    good(await old.top.setxattr(old.ctx, { loc: await old.loc('/d/attributed'), dict, flags: 0 }))
    for (const index of [0, 1]) await bricks.blame(index, '/d/attributed', 2, [0, 1, 0])
    const { volume } = client
    const loc = await volume.loc('/d/attributed')
    const reply = await volume.top.setxattr(volume.ctx, { loc, dict, flags: XattrFlag.CREATE })
    expect(errnoOf(reply)).toBe(Errno.ENOTCONN)
  })

  it('an entry that only the stale replica has is not reported as existing', async () => {
    const { reply } = await client.volume.create('/d/removed')
    expect(errnoOf(reply)).toBe(Errno.ENOTCONN)
    expect(await bricks.brick(1).names('/d')).toEqual(['file', 'made'])
  })
})

it('changes no attributes while an arbiter has the only good ones', async () => {
  for (const index of [0, 2]) await bricks.blame(index, '/file', 1, [0, 1, 0])
  client = await bricks.join(replicate, { 'arbiter-count': '1', 'metadata-self-heal': 'off' })
  await client.volume.inode('/file')
  await client.cut(0)
  const reply = await client.volume.setattr('/file', SetAttr.MODE, { mode: 0o600 })
  expect(errnoOf(reply)).toBe(Errno.EIO)
  const key = `trusted.afr.${bricks.childName(0)}`
  expect([1, 2].map(index => bricks.xattr(index, '/file', key))).toEqual([undefined, undefined])
})
