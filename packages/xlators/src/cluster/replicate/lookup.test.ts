import { statSync, writeFileSync } from 'node:fs'
import {
  Dict,
  EntrylkCommand,
  EntrylkType,
  Errno,
  failure,
  entryLoc,
  inodeLoc,
  OpenFlag,
  SetAttr,
  systemRandom,
} from '@ashlar/core'
import { BrickSet, errnoOf, good, type SetGraph, until } from '@ashlar/testkit'
import { afterEach, beforeEach, expect, it, onTestFinished } from 'vitest'
import { evenIfNameless } from '../shared/heal/nameless.ts'
import { replicate } from './index.ts'

const HEARD_MS = 4000

let bricks: BrickSet
let client: SetGraph
beforeEach(async () => {
  bricks = await BrickSet.start({ count: 3 })
  client = await bricks.join(replicate, { 'quorum-type': 'auto' })
})
afterEach(() => bricks.stop())

// Found by simulation: the brick that had missed the removal alone answered, and was believed.
it('does not take the last replica of a removed file for a good one', async () => {
  await bricks.write('/file', 'content')
  const { volume } = client
  const fd = await volume.open('/file')
  await client.cut(0)
  good(await volume.writeFd(fd, 'changed'))
  good(await volume.unlink('/file'))
  await client.reconnect(0)
  expect(await volume.top.lookup(volume.ctx, { loc: inodeLoc(fd.inode) })).toMatchObject({
    errno: Errno.ESTALE,
  })
  const read = good(await volume.top.readv(volume.ctx, { fd, size: 99, offset: 0, flags: 0 }))
  expect(read.data.toString()).toBe('changed')
  fd.unref()
})

/** Only the first brick still has the file, which it keeps for another client. The heal indices are empty. */
async function keptByStaleReplica() {
  await bricks.write('/file', 'stale')
  const { volume } = await bricks.join(replicate, {
    'quorum-type': 'auto',
    'read-subvolume-index': '0',
  })
  good(await volume.lookup('/'))
  const loc = await volume.loc('/file')
  const kept = await bricks.brick(0).open('/file')
  onTestFinished(() => kept.unref())
  for (const index of [0, 1, 2]) good(await bricks.brick(index).unlink('/file'))
  return { volume, loc: inodeLoc(loc.inode) }
}

// Found by simulation (seed 4471887).
it('does not open a deleted file on the one replica that keeps it', async () => {
  const { volume, loc } = await keptByStaleReplica()
  const fd = volume.graph.openFd(loc.inode, { flags: OpenFlag.RDONLY, pid: 1 })
  const reply = await volume.top.open(volume.ctx, { loc, fd, flags: OpenFlag.RDONLY })
  fd.unref()
  expect(errnoOf(reply)).toBe(Errno.ESTALE)
})

it('does not read a deleted file without an open from the one replica that keeps it', async () => {
  const { volume, loc } = await keptByStaleReplica()
  const fd = volume.graph.anonymousFd(loc.inode, OpenFlag.RDONLY)
  const reply = await volume.top.readv(volume.ctx, { fd, size: 99, offset: 0, flags: 0 })
  fd.unref()
  expect(errnoOf(reply)).toBe(Errno.ESTALE)
})

// Found by simulation: as something was to be healed already, more blame was no news.
it('stops reading an open file from a replica that another client has blamed', async () => {
  await bricks.write('/unhealed', 'text')
  await bricks.blame(1, '/unhealed', 2, [1, 0, 0])
  await bricks.write('/file', 'content')
  const { volume } = await bricks.join(replicate, { 'read-subvolume-index': '0' })
  const fd = await volume.open('/file')
  const read = async (): Promise<string> => {
    const reply = await volume.top.readv(volume.ctx, { fd, size: 99, offset: 0, flags: 0 })
    return good(reply).data.toString()
  }
  expect(await read()).toBe('content')
  for (const index of [1, 2]) {
    await bricks.overwrite(index, '/file', 'changed')
    await bricks.blame(index, '/file', 0, [1, 0, 0])
  }
  await until('the blame is heard of', HEARD_MS, async () => (await read()) === 'changed')
  fd.unref()
})

// Found by simulation: they were those of the data brick in reach, which had missed a chmod.
it('returns the attributes that only an arbiter has', async () => {
  await bricks.write('/file', 'content')
  for (const index of [0, 2])
    good(await bricks.brick(index).setattr('/file', SetAttr.MODE, { mode: 0o600 }))
  await bricks.blame(2, '/file', 1, [0, 1, 0])
  const options = { 'quorum-type': 'auto', 'arbiter-count': '1' }
  const other = await bricks.join(replicate, options)
  await other.cut(0)
  const { stat } = good(await other.volume.lookup('/file'))
  expect([stat.mode & 0o777, stat.size]).toEqual([0o600, 7])
})

it('returns the times of the last write beside the attributes of an arbiter', async () => {
  await bricks.write('/file', 'content')
  good(await bricks.brick(2).setattr('/file', SetAttr.MTIME, { mtime: 1000 }))
  await bricks.blame(2, '/file', 1, [0, 1, 0])
  await bricks.overwrite(1, '/file', 'written')
  const other = await bricks.join(replicate, { 'quorum-type': 'auto', 'arbiter-count': '1' })
  await other.cut(0)
  const { mtime, mtimeNsec, ctime, ctimeNsec } = await bricks.brick(1).stat('/file')
  expect(await other.volume.stat('/file')).toMatchObject({ mtime, mtimeNsec, ctime, ctimeNsec })
})

it('takes a deleted file that only the arbiter keeps for gone', async () => {
  await bricks.write('/file', 'content')
  const other = await bricks.join(replicate, { 'quorum-type': 'auto', 'arbiter-count': '1' })
  const { top, ctx } = other.volume
  const loc = inodeLoc(await other.volume.inode('/file'))
  const kept = await bricks.brick(2).open('/file')
  for (const index of [0, 1, 2]) good(await bricks.brick(index).unlink('/file'))
  expect(errnoOf(await top.lookup(ctx, { loc, xdata: evenIfNameless() }))).toBe(Errno.ESTALE)
  kept.unref()
})

// Renames look with the directory locked whether their new name is taken: it was not, and there were two
// files of that name then, on two sets.
it('finds an entry that one brick missed and another has moved, while its directory is locked', async () => {
  await bricks.write('/file', 'content', [1, 2])
  for (const index of [1, 2]) await bricks.blame(index, '/', 0, [0, 0, 1], ['file'])
  const { volume } = client
  const loc = await volume.loc('/')
  const lock = { loc, domain: 'd', name: 'file', type: EntrylkType.WRLCK }
  good(await volume.top.entrylk(volume.ctx, { ...lock, command: EntrylkCommand.LOCK }))
  await client.cut(2)
  expect(good(await volume.lookup('/file')).stat.size).toBe(7)
})

// Met with an arbiter, bricks killed in turn: such a file was read as empty, without an error.
it('shows no file as empty whose data is on a brick that is down', async () => {
  await bricks.write('/file', 'content')
  const outdated = bricks.brick(1)
  const loc = await outdated.loc('/file')
  good(await outdated.top.truncate(outdated.ctx, { loc, offset: 0 }))
  await bricks.blame(2, '/file', 1, [1, 0, 0])
  const options = { 'quorum-type': 'auto', 'arbiter-count': '1' }
  const other = await bricks.join(replicate, options)
  expect(good(await other.volume.lookup('/file')).stat.size).toBe(7)
  await other.cut(0)
  expect(await other.volume.lookup('/file')).toMatchObject({ errno: Errno.ENOTCONN })
})

// Found by simulation: two bricks said that the name is another file's by now, and the third was believed.
it('does not resolve a name to a file that most bricks no longer have under it', async () => {
  await bricks.write('/file', 'content')
  for (const index of [0, 1]) await bricks.blame(index, '/', 2, [0, 0, 1], ['file'])
  await client.volume.inode('/file')
  for (const index of [0, 1]) good(await bricks.brick(index).unlink('/file'))
  const gfid = await bricks.write('/file', 'another', [0, 1])
  expect(good(await client.volume.lookup('/file')).stat.gfid).toBe(gfid)
})

// Met by two clients in one directory: the arbiter had been asked a moment later than the brick with data.
it.each([
  ['a moment ago', 1, 0],
  ['and stays so', 99, Errno.ENOTCONN],
])('repeats the lookup when an entry was only on the arbiter %s', async (_when, misses, errno) => {
  await bricks.write('/file', 'content')
  const other = await bricks.join(replicate, { 'quorum-type': 'auto', 'arbiter-count': '1' })
  await other.cut(0)
  let left = misses
  other.faultInjector(1).interfere((fop, args) => {
    if (fop !== 'lookup' || !('loc' in args) || args.loc.name !== 'file' || left === 0) return
    left -= 1
    return failure(Errno.ENOENT)
  })
  expect(errnoOf(await other.volume.lookup('/file'))).toBe(errno)
})

it('returns the size from the data sources, though other bricks are the metadata sources', async () => {
  await bricks.write('/file', 'short')
  for (const index of [1, 2]) {
    await bricks.overwrite(index, '/file', 'longer by now')
    await bricks.blame(index, '/file', 0, [1, 0, 0])
  }
  good(await bricks.brick(0).setattr('/file', SetAttr.MODE, { mode: 0o600 }))
  for (const index of [1, 2]) await bricks.blame(0, '/file', index, [0, 1, 0])
  const { stat } = good(await client.volume.lookup('/file'))
  expect([stat.mode & 0o777, stat.size]).toEqual([0o600, 13])
})

it('returns the size of the longest replica when none is readable', async () => {
  const other = await bricks.join(replicate, {
    'data-self-heal': 'off',
    'read-subvolume-index': '0',
  })
  await bricks.write('/file', '')
  await bricks.overwrite(2, '/file', 'not empty')
  for (const index of [0, 1, 2]) await bricks.blame(index, '/file', (index + 1) % 3, [1, 0, 0])
  expect(good(await other.volume.lookup('/file')).stat.size).toBe(9)
})

// Found under load: programs were told ENOENT of files that only a brick that was away had.
it('does not report an entry as missing when only stale replicas lack it', async () => {
  await bricks.blame(2, '/', 1, [0, 0, 1])
  await client.cut(0)
  expect(errnoOf(await client.volume.lookup('/file'))).toBe(Errno.ENOENT)
  await client.reconnect(0)
  await bricks.blame(1, '/', 2, [0, 0, 1])
  await client.cut(0)
  expect(errnoOf(await client.volume.lookup('/file'))).toBe(Errno.EIO)
  // Bricks that are all there can say all that there is to say.
  await client.reconnect(0)
  expect(errnoOf(await client.volume.lookup('/file'))).toBe(Errno.ENOENT)
})

// Found with outages one after the other: a removed file was read, from one of two outdated copies.
it('does not report an entry that only a stale replica has', async () => {
  await bricks.write('/removed', 'text', [0])
  await bricks.blame(0, '/', 2, [0, 0, 1])
  await bricks.blame(2, '/', 0, [0, 0, 1])
  await client.cut(1)
  expect(errnoOf(await client.volume.lookup('/removed'))).toBe(Errno.EIO)
})

// Found by simulation: they were read where the data was.
it('reads extended attributes from a metadata source, though another brick is the data source', async () => {
  await bricks.write('/file', 'old')
  await bricks.overwrite(1, '/file', 'longer')
  for (const index of [0, 2]) {
    await bricks.brick(index).setxattr('/file', { 'user.mark': Buffer.from('new') })
    await bricks.blame(index, '/file', 1, [0, 1, 0])
    await bricks.blame(1, '/file', index, [1, 0, 0])
  }
  const { volume } = await bricks.join(replicate, { 'quorum-type': 'auto' })
  const { dict } = good(await volume.getxattr('/file', 'user.mark'))
  expect(dict.getBytes('user.mark')?.toString()).toBe('new')
  const loc = await volume.loc('/file')
  expect(good(await volume.top.stat(volume.ctx, { loc })).stat.size).toBe('longer'.length)
})

it('reports a gfid mismatch that no index lists, with lookup-all-bricks', async () => {
  await bricks.write('/agreed', 'content')
  await bricks.write('/file', 'one', [0])
  await bricks.write('/file', 'other', [1, 2])
  const { volume } = await bricks.join(replicate, {
    'lookup-all-bricks': 'on',
    'quorum-type': 'none',
  })
  // The first lookups start the poll that finds the indices empty.
  for (let n = 0; n < 10; n++) good(await volume.lookup('/agreed'))
  expect(errnoOf(await volume.lookup('/file'))).toBe(Errno.EIO)
})

it("gives an entry without a gfid the other replica's gfid, even if that brick was down at first", async () => {
  await bricks.write('/file', 'content', [0])
  const paths = [1, 2].flatMap(index =>
    ['file', 'new'].map(name => `${bricks.roots[index]}/${name}`),
  )
  for (const path of paths) writeFileSync(path, '')
  await until('the bricks take the create for abandoned', HEARD_MS, () =>
    paths.every(path => Date.now() - statSync(path).ctimeMs > 2000),
  )
  const { gfid } = good(await bricks.brick(0).lookup('/file')).stat
  const hasty = await bricks.join(replicate, { 'absent-brick-timeout': '0' })
  const { volume } = hasty
  const locOf = (name: string) =>
    entryLoc(volume.graph.inodes.root, name, volume.graph.inodes.create())
  const loc = locOf('file')
  const xdata = new Dict().setGfid('gfid-req', systemRandom().uuid())
  await hasty.cut(0)
  expect(errnoOf(await volume.top.lookup(volume.ctx, { loc, xdata }))).toBe(Errno.ENOTCONN)
  await hasty.reconnect(0)
  expect(good(await volume.top.lookup(volume.ctx, { loc, xdata })).stat.gfid).toBe(gfid)
  expect(good(await bricks.brick(2).lookup('/file')).stat.gfid).toBe(gfid)
  const adopted = good(await volume.top.lookup(volume.ctx, { loc: locOf('new'), xdata }))
  expect(adopted.stat.gfid).toBe(xdata.getGfid('gfid-req'))
})

it('fails an open for writing of a file in data split-brain', async () => {
  await bricks.write('/file', 'content')
  for (const index of [0, 1, 2])
    for (const other of [1, 2]) await bricks.blame(index, '/file', (index + other) % 3, [1, 0, 0])
  const { volume } = await bricks.join(replicate, { 'lookup-all-bricks': 'on' })
  const loc = await volume.loc('/file')
  const flags = OpenFlag.WRONLY
  const fd = volume.graph.openFd(loc.inode, { flags, pid: 1 })
  expect(errnoOf(await volume.top.open(volume.ctx, { loc, fd, flags }))).toBe(Errno.EIO)
  fd.unref()
})

it('does not return an entry that a heal has removed, with its blame, since the replies', async () => {
  await bricks.write('/removed', '', [0])
  const other = await bricks.join(replicate, { 'lookup-all-bricks': 'on' })
  let rounds = 0
  for (const index of [0, 1, 2])
    other.faultInjector(index).interfere(async (fop, { loc }) => {
      // The healer has the lock, and finishes after the lookup's second round.
      if (fop === 'entrylk' || fop === 'fentrylk') return failure(Errno.EAGAIN)
      if (index === 0 && loc?.name === 'removed' && ++rounds === 3)
        good(await bricks.brick(0).unlink('/removed'))
      return undefined
    })
  expect(errnoOf(await other.volume.lookup('/removed'))).toBe(Errno.ENOENT)
})

it('does not return an entry that a heal has removed since the replies, while a brick fails', async () => {
  await bricks.write('/removed', '', [0])
  const other = await bricks.join(replicate, { 'lookup-all-bricks': 'on' })
  other.faultInjector(2).interfere(() => failure(Errno.ENOTCONN))
  let stage = 'unasked'
  other.faultInjector(0).interfere(async (fop, { loc }) => {
    if (fop !== 'lookup') return undefined
    if (stage === 'unasked' && loc.name === 'removed') stage = 'asked'
    // The heal finishes before the client reads the directory's blame.
    else if (stage === 'asked' && loc.name === '') {
      stage = 'healed'
      good(await bricks.brick(0).unlink('/removed'))
    }
    return undefined
  })
  expect(errnoOf(await other.volume.lookup('/removed'))).toBe(Errno.ENOENT)
  expect(stage).toBe('healed')
})

it('finds no stale entry in a directory that is removed between two replies', async () => {
  await bricks.mkdir('/d')
  await bricks.write('/d/file', 'content')
  const { volume } = client
  const { inode } = await volume.present('/d')
  await client.cut(0)
  good(await volume.unlink('/d/file'))
  good(await volume.rmdir('/d'))
  await client.reconnect(0)
  client
    .faultInjector(2)
    .interfere((fop, args) =>
      fop === 'lookup' && args.loc.name === 'file' ? failure(Errno.ENOENT) : undefined,
    )
  const loc = entryLoc(inode, 'file', volume.graph.inodes.create())
  expect(errnoOf(await volume.top.lookup(volume.ctx, { loc }))).toBe(Errno.ESTALE)
})

it('returns no size while two replicas blame each other and the third is down', async () => {
  await bricks.write('/file', 'content')
  await bricks.blame(0, '/file', 2, [1, 0, 0])
  await bricks.blame(2, '/file', 0, [1, 0, 0])
  const impatient = await bricks.join(replicate, {
    'quorum-type': 'auto',
    'absent-brick-timeout': '0',
  })
  await impatient.cut(1)
  expect(errnoOf(await impatient.volume.lookup('/file'))).toBe(Errno.EIO)
  await impatient.reconnect(1)
  expect((await impatient.volume.stat('/file')).size).toBe('content'.length)
})
