/** What a name heal makes on a brick that lacks it. */

import { existsSync, readdirSync, statSync } from 'node:fs'
import {
  Dict,
  Errno,
  failure,
  type FopArgs,
  type Gfid,
  gfidFromBytes,
  gfidText,
  LINKTO_KEY,
  LINKTO_MODE,
  parseGfid,
  S_IFREG,
} from '@ashlar/core'
import { BrickSet, good, until } from '@ashlar/testkit'
import { afterEach, beforeEach, expect, it } from 'vitest'
import { healerOf, type HealingXlator } from '../../shared/heal/healer.ts'
import { replicate } from '../index.ts'

const HEAL_MS = 30_000
const VOLUME_ID = '0b0e1a2c-1111-4222-8333-444444444444'
/** The directory of that volume in which heals rest things. */
const ASIDE = parseGfid('0a0e1a2c-1111-4222-8333-444444444444') as Gfid
const DAEMON = {
  'volume-id': VOLUME_ID,
  'use-anonymous-inode': 'on',
  'granular-entry-heal': 'on',
  'iam-self-heal-daemon': 'on',
  'data-self-heal': 'on',
  'metadata-self-heal': 'on',
  'entry-self-heal': 'on',
}
const made = (gfid: Gfid): Dict => new Dict().setGfid('gfid-req', gfid)

let bricks: BrickSet
beforeEach(async () => {
  bricks = await BrickSet.start({ count: 3 })
})
afterEach(() => bricks.stop())

// Found by outages one after the other: removed names came back as empty files of mode 01000.
it('a healed linkto file points to its data from its creation', async () => {
  const gfid = gfidFromBytes(Buffer.from('0123456789abcdef'))
  for (const index of [0, 1]) {
    const xdata = new Dict().setGfid('gfid-req', gfid).setString(LINKTO_KEY, 'gv0-replicate-1')
    good(await bricks.brick(index).mknod('/link', S_IFREG | LINKTO_MODE, xdata))
  }
  const client = await bricks.join(replicate, { 'metadata-self-heal': 'off' })
  good(await client.volume.lookup('/link'))
  const read = async (index: number): Promise<Buffer | undefined> => {
    const brick = bricks.brick(index)
    const loc = await brick.loc('/link')
    const reply = await brick.top.getxattr(brick.ctx, { loc, name: LINKTO_KEY })
    return reply.ok ? reply.dict.getBytes(LINKTO_KEY) : undefined
  }
  expect(await read(0)).toEqual(Buffer.from('gv0-replicate-1\0'))
  expect(await read(2)).toEqual(await read(0))
})

// Found by outages one after the other: the copy that was made anew was empty, and then the only one in reach
// that nobody accused.
it('a file that was moved out of a removed directory keeps its replica', async () => {
  await bricks.mkdir('/old')
  await bricks.write('/old/file', 'content')
  const inode = statSync(`${bricks.roots[2]}/old/file`).ino
  await bricks.mkdir('/new', [0, 1])
  for (const index of [0, 1]) {
    good(await bricks.brick(index).rename('/old/file', '/new/file'))
    good(await bricks.brick(index).rmdir('/old'))
    await bricks.blame(index, '/', 2, [0, 0, 1], ['old', 'new'])
    await bricks.blame(index, '/new', 2, [1, 1, 1], ['file'])
  }
  await bricks.join(replicate, DAEMON)
  await until('it is healed', HEAL_MS, () => existsSync(`${bricks.roots[2]}/new/file`))
  expect(statSync(`${bricks.roots[2]}/new/file`).ino).toBe(inode)
  expect(existsSync(`${bricks.roots[2]}/old`)).toBe(false)
  // What is deleted a moment later does not hold it.
  const deleted = readdirSync(`${bricks.roots[2]}/.glusterfs/landfill`, { recursive: true })
  expect(deleted.filter(name => String(name).endsWith('/file'))).toEqual([])
})

// Found by the simulated cluster: each of the two took the other's for the place where the directory lives now.
it('a removed directory is deleted from two bricks that missed the removal', async () => {
  await bricks.stop()
  bricks = await BrickSet.start({ count: 5 })
  await bricks.mkdir('/d')
  for (const index of [0, 1, 2]) {
    good(await bricks.brick(index).rmdir('/d'))
    for (const accused of [3, 4]) await bricks.blame(index, '/', accused, [0, 0, 1], ['d'])
  }
  await bricks.join(replicate, { ...DAEMON, 'use-anonymous-inode': 'off' })
  await until('it is gone', HEAL_MS, () =>
    [3, 4].every(index => !existsSync(`${bricks.roots[index]}/d`)),
  )
})

// Found by outages one after the other: a directory rested for ever, and was missing where the others had it.
it('an inode in the anonymous directory is moved to where the other bricks have it', async () => {
  await bricks.mkdir('/parent')
  const gfid = await bricks.mkdir('/parent/directory')
  await bricks.write('/parent/directory/file', 'content')
  const last = bricks.brick(2)
  good(await last.mkdir(`/.glusterfs-anonymous-inode-${VOLUME_ID}`, 0o755, made(ASIDE)))
  const resting = `/.glusterfs-anonymous-inode-${VOLUME_ID}/${gfidText(gfid)}`
  good(await last.rename('/parent/directory', resting))
  await bricks.join(replicate, DAEMON)
  await until('it is there', HEAL_MS, () => existsSync(`${bricks.roots[2]}/parent/directory/file`))
  expect(await last.names(`/.glusterfs-anonymous-inode-${VOLUME_ID}`)).toEqual([])
})

// Found by outages of GlusterFS's bricks, which lose the gfid handle of a directory that they cannot move: it was
// made anew, without what was in it.
it('a brick is not sent a rename of a directory into itself', async () => {
  await bricks.mkdir('/outer')
  const inner = await bricks.mkdir('/outer/inner')
  await bricks.mkdir('/new', [0, 1])
  for (const index of [0, 1]) {
    good(await bricks.brick(index).rename('/outer/inner', '/new/inner'))
    good(await bricks.brick(index).rename('/outer', '/new/inner/outer'))
  }
  const daemon = await bricks.join(replicate, DAEMON)
  const wrong: string[] = []
  daemon.faultInjector(2).interfere((fop, args) => {
    if (fop !== 'rename' || !existsSync(`${bricks.roots[2]}/outer/inner`)) return undefined
    const { newloc } = args as FopArgs['rename']
    if (newloc.pargfid === inner) wrong.push(newloc.name)
    return undefined
  })
  const healer = healerOf(daemon.top as HealingXlator)
  for (const index of [0, 1]) await bricks.blame(index, '/new/inner', 2, [0, 0, 1], ['outer'])
  const before = healer?.statistics().length ?? 0
  healer?.healIndex()
  await until('it was tried', HEAL_MS, () => {
    const crawls = healer?.statistics().slice(before) ?? []
    return crawls.some(crawl => crawl.ended !== undefined && crawl.failed > 0)
  })
  for (const index of [0, 1]) await bricks.blame(index, '/', 2, [0, 0, 1], ['new', 'outer'])
  healer?.healIndex()
  const there = `${bricks.roots[2]}/new/inner/outer`
  await until(
    'it is healed',
    HEAL_MS,
    () => existsSync(there) && !existsSync(`${bricks.roots[2]}/outer`),
  )
  expect(wrong).toEqual([])
})

// GlusterFS's bricks do that where a file has a stale record of the name: the heal took it for made.
it('a hard link is created although the brick wrongly reports that it exists', async () => {
  await bricks.write('/file', 'content')
  const daemon = await bricks.join(replicate, DAEMON)
  daemon
    .faultInjector(2)
    .interfere((fop, args) =>
      fop === 'link' && (args as FopArgs['link']).newloc.name === 'further'
        ? failure(Errno.EEXIST)
        : undefined,
    )
  for (const index of [0, 1]) {
    good(await bricks.brick(index).link('/file', '/further'))
    await bricks.blame(index, '/', 2, [0, 0, 1], ['further'])
  }
  healerOf(daemon.top as HealingXlator)?.healIndex()
  await until('it is there', HEAL_MS, () => existsSync(`${bricks.roots[2]}/further`))
  expect(statSync(`${bricks.roots[2]}/further`).ino).toBe(statSync(`${bricks.roots[2]}/file`).ino)
})

// Found by comparing the copies of linked files after outages: ctime alone differed, and nothing was left to heal.
it('a healed entry changes the ctime of its inode, as on the other bricks', async () => {
  await bricks.write('/removed', 'of one name')
  await bricks.write('/linked', 'of one more')
  await bricks.write('/moved', 'of another')
  for (const index of [0, 1, 2]) good(await bricks.brick(index).link('/removed', '/left'))
  const changed = async (index: number, path: string): Promise<string> => {
    const { stat } = good(await bricks.brick(index).lookup(path))
    return `${stat.ctime}.${String(stat.ctimeNsec).padStart(9, '0')}`
  }
  for (const index of [0, 1]) {
    good(await bricks.brick(index).unlink('/removed'))
    good(await bricks.brick(index).link('/linked', '/link'))
    good(await bricks.brick(index).rename('/moved', '/new'))
    await bricks.blame(index, '/', 2, [0, 0, 1], ['removed', 'link', 'moved', 'new'])
  }
  await bricks.join(replicate, DAEMON)
  for (const path of ['/left', '/link', '/new']) {
    await until(`${path} is alike`, HEAL_MS, async () => {
      if (!existsSync(`${bricks.roots[2]}${path}`)) return undefined
      // Here the two did it by themselves, one after the other.
      const others = [await changed(0, path), await changed(1, path)]
      return others.includes(await changed(2, path)) ? true : undefined
    })
  }
})
