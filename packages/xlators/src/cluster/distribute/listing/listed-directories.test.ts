import {
  ContextKey,
  Dict,
  type DirentPlus,
  EMPTY_IATT,
  Fd,
  type Iatt,
  InodeTable,
  S_IFDIR,
} from '@ashlar/core'
import { fileStat } from '@ashlar/testkit'
import { beforeEach, expect, test } from 'vitest'
import { ListedDirectories, type WholeDirectory } from './listed-directories.ts'

const MDS = 'trusted.glusterfs.dht.mds'
const CLEAN = Buffer.alloc(4)
const NAME = 'd'

let fd: Fd
let directories: ListedDirectories

beforeEach(() => {
  directories = new ListedDirectories(3, () => MDS, new ContextKey(0))
  fd = new Fd({ inode: new InodeTable({ name: 'v', lruLimit: 0 }).create(), flags: 0, pid: 1 })
})

function directory(change: Partial<Iatt> = {}): Iatt {
  return Object.assign(fileStat(NAME, 10), { mode: S_IFDIR | 0o755, ...change })
}

interface Copy {
  stat?: Iatt
  mds?: Buffer
  at?: number
}

function add(
  index: number,
  { stat = directory(), mds, at = 5 }: Copy = {},
): WholeDirectory | undefined {
  const dict = new Dict().setString('user.from', String(index))
  if (mds !== undefined) dict.setBytes(MDS, mds)
  const entry: DirentPlus = { name: NAME, ino: 1n, offset: 1n, type: 4, stat, dict }
  return directories.add(fd, { index, entry, askedAt: at })
}

test('merges all subvolumes, with the xattrs of the authoritative one', () => {
  expect(add(0, { stat: directory({ mtime: 30, ctime: 30, nlink: 2 }), at: 7 })).toBe(undefined)
  expect(add(2, { stat: directory({ mtime: 20, ctime: 20, nlink: 5 }), mds: CLEAN, at: 9 })).toBe(
    undefined,
  )
  const whole = add(1, { at: 8 })
  expect(whole?.askedAt).toBe(7)
  expect(whole?.stat).toMatchObject({ mtime: 30, nlink: 5, size: 4096 })
  expect([...(whole?.dict?.keys() ?? [])]).toEqual(['user.from'])
  expect(whole?.dict?.get('user.from')).toEqual(
    new Dict().setString('user.from', '2').get('user.from'),
  )
})

test('a subvolume that is listed twice counts once', () => {
  add(0, { mds: CLEAN })
  add(0, { mds: CLEAN })
  expect(add(1)).toBe(undefined)
  expect(add(2)).not.toBe(undefined)
})

test('each fd has its own', () => {
  add(0, { mds: CLEAN })
  add(1)
  fd = new Fd({ inode: fd.inode, flags: 0, pid: 1 })
  expect(add(2)).toBe(undefined)
})

const differing: readonly [string, Copy][] = [
  ['mode', { stat: directory({ mode: S_IFDIR | 0o700 }) }],
  ['owner', { stat: directory({ uid: 1 }) }],
  ['group', { stat: directory({ gid: 1 }) }],
  ['gfid', { stat: Object.assign(fileStat('other', 10), { mode: S_IFDIR | 0o755 }) }],
  ['kind', { stat: fileStat(NAME, 10) }],
  ['attributes that are not known', { stat: EMPTY_IATT }],
  ['second one that counts', { mds: CLEAN }],
]
test.each(differing)('a subvolume with another %s: the reader looks it up', (_, copy) => {
  add(0, { mds: CLEAN })
  add(1)
  expect(add(2, copy)).toBe(undefined)
})

test.each([
  ['none of the copies counts', undefined],
  ['the others lack something yet', Buffer.from([0, 0, 0, 1])],
])('%s: the reader looks it up', (_, mds) => {
  add(0, mds === undefined ? {} : { mds })
  add(1)
  expect(add(2)).toBe(undefined)
})
