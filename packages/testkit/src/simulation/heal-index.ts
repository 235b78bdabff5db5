/**
 * testing/heal-index: features/index over a simulated disk. It lists the files with nonzero
 * counters and the granular entries of directories. Healers read the lists through virtual
 * directories.
 */

import {
  type AnyXlatorDefinition,
  defineXlator,
  Dict,
  type Dirent,
  Errno,
  failure,
  type FopArgs,
  type Gfid,
  gfidText,
  gfidToBytes,
  Iatt,
  type Inode,
  inodeLoc,
  NULL_GFID,
  parseGfid,
  type Reply,
  ROOT_CTX,
  S_IFDIR,
  S_IFREG,
  WITHOUT_LOCKED,
  type Xlator,
  Xattrop,
  type XlatorSelf,
} from '@ashlar/core'
import {
  CHANGED_KEPT_MS,
  changesAttributes,
  ChangingFiles,
  ChangingNames,
  type DirtyList,
  type GfidList,
  RecentChanges,
  TornFiles,
  UNSYNCED_KEPT_MS,
  WatchList,
  withEntryWatches,
  withPowerSafety,
} from '@ashlar/brick'
import { isZero } from './counters.ts'
import type { Disk } from './disk.ts'

const COUNT = 'glusterfs.xattrop_index_count'
const DIRTY_COUNT = 'glusterfs.xattrop_dirty_count'
const LINK_COUNT = 'link-count'
const ENTRY_CREATE = 'glusterfs.xattrop-entry-create'
const ENTRY_DELETE = 'glusterfs.xattrop-entry-delete'
const DIRTY_PREFIX = 'trusted.afr.dirty'
const PENDING_PREFIX = 'trusted.afr.'
const DISPERSE_DIRTY = 'trusted.ec.dirty'
const WATCHED = new WatchList({
  pending: [PENDING_PREFIX],
  dirty: [DIRTY_PREFIX],
  pending64: [DISPERSE_DIRTY],
})
const ENTRY_BYTES = 48

type View =
  | { readonly kind: 'pending' | 'dirty' | 'directories' }
  | { readonly kind: 'names'; readonly of: Gfid }

/** The translator over one disk. */
export function healIndex(disk: Disk): AnyXlatorDefinition {
  return defineXlator({
    type: 'testing/heal-index',
    options: {},
    create: self =>
      withEntryWatches(
        self.child,
        withPowerSafety(makeIndex(self, disk), {
          self,
          medium: disk.history,
          flag: disk,
          isHealed: () => disk.pending.size === 0,
          roleOf: key => WATCHED.roleOf(key),
          syncIndex: async () => {
            disk.commit()
            return 0
          },
        }),
      ),
  })
}

function makeIndex(self: XlatorSelf, disk: Disk): Xlator {
  const { random } = self.env
  // New at each start of the brick.
  const pending = random.uuid()
  const dirty = random.uuid()
  const directories = random.uuid()
  const views = new Map<Gfid, View>([
    [pending, { kind: 'pending' }],
    [dirty, { kind: 'dirty' }],
    [directories, { kind: 'directories' }],
  ])
  const asked: Readonly<Record<string, Gfid>> = {
    'glusterfs.xattrop_index_gfid': pending,
    'glusterfs.xattrop_dirty_gfid': dirty,
    'glusterfs.xattrop_entry_changes_gfid': directories,
  }
  const follow = async (
    inode: Inode,
    { dict, xdata }: { dict: Dict; xdata?: Dict | undefined },
    call: () => Promise<Reply<'xattrop'>>,
  ): Promise<Reply<'xattrop'>> => {
    const { gfid } = inode
    const noted = xdata?.getString(ENTRY_CREATE)
    if (noted !== undefined) {
      const names = disk.names.get(gfid) ?? new Set()
      disk.names.set(gfid, names.add(noted))
    }
    list(disk, gfid, dict, false)
    const reply = await call()
    if (!reply.ok) {
      if (reply.errno === Errno.ENOENT || reply.errno === Errno.ESTALE) {
        disk.pending.delete(gfid)
        disk.dirty.delete(gfid)
      }
      return reply
    }
    const seen = list(disk, gfid, reply.dict, true)
    const counters = reply.dict.getBytes(DIRTY_PREFIX)
    if (counters !== undefined && changing.counted(gfid, !isZero(counters))) disk.dirty.add(gfid)
    const gone = xdata?.getString(ENTRY_DELETE)
    if (gone !== undefined) disk.names.get(gfid)?.delete(gone)
    if (seen && !disk.pending.has(gfid) && !disk.dirty.has(gfid)) disk.names.delete(gfid)
    return reply
  }
  const dirtyList: DirtyList = {
    inodes: self.inodes,
    key: () => DIRTY_PREFIX,
    add: ({ gfid }) => {
      const listed = disk.dirty.has(gfid)
      disk.dirty.add(gfid)
      return listed ? 'there' : 'new'
    },
    remove: ({ gfid }) => void disk.dirty.delete(gfid),
    raise: async (inode, dict) => {
      const args = { loc: inodeLoc(inode), op: Xattrop.ADD_ARRAY, dict }
      const reply = await follow(inode, args, () => self.child.xattrop(ROOT_CTX, args))
      return reply.ok ? undefined : reply
    },
  }
  const changed = new RecentChanges({
    list: listOf(disk.changed),
    clock: self.env.clock,
    keptMs: CHANGED_KEPT_MS,
  })
  const unsynced = new RecentChanges({
    list: listOf(disk.unsynced),
    clock: self.env.clock,
    keptMs: UNSYNCED_KEPT_MS,
  })
  const names = new ChangingNames(dirtyList, [changed, unsynced])
  const torn = new TornFiles(listOf(disk.torn))
  const changing = new ChangingFiles(dirtyList, torn)
  return {
    async start() {
      torn.recover(disk.dirty, disk.rebooted)
      const lost = unsynced.takeOver().filter(() => disk.rebooted)
      disk.rebooted = false
      await changing.recover([...disk.dirty], self.child)
      await names.recover(new Set([...changed.takeOver(), ...lost]), self.child)
    },
    stop: () => changed.stop(),
    clientGone(client) {
      this.clientFenced?.(client)
    },
    clientFenced(client) {
      names.clientGone(client)
      changing.clientGone(client)
    },
    async entrylk(ctx, args) {
      const reply = await self.child.entrylk(ctx, args)
      if (reply.ok) names.locked(ctx, args)
      return reply
    },
    async inodelk(ctx, args) {
      const reply = await changing.lock(ctx, args, asked => self.child.inodelk(ctx, asked))
      if (reply.ok && changesAttributes(ctx, args)) changed.touch(args.loc.inode.gfid)
      return reply
    },
    xattrop: (ctx, args) => follow(args.loc.inode, args, () => self.child.xattrop(ctx, args)),
    fxattrop: (ctx, args) => follow(args.fd.inode, args, () => self.child.fxattrop(ctx, args)),
    async lookup(ctx, args) {
      const { loc, xdata } = args
      const view = views.get(loc.name === '' ? loc.gfid : loc.pargfid)
      if (view !== undefined) return lookupView(self, disk, views, view, loc)
      const ask = (): Promise<Reply<'lookup'>> => self.child.lookup(ctx, args)
      const reply = await (changing.concerns(xdata) ? changing.withImplicitDirty(ask) : ask())
      if (!reply.ok || xdata?.getString(LINK_COUNT) !== COUNT) return reply
      const answered = (reply.xdata ?? new Dict()).setInt(
        LINK_COUNT,
        disk.pending.size + torn.size > 0 ? 1 : 0,
      )
      return { ...reply, xdata: answered }
    },
    async fstat(ctx, args) {
      const ask = (): Promise<Reply<'fstat'>> => self.child.fstat(ctx, args)
      return changing.concerns(args.xdata) ? changing.withImplicitDirty(ask) : ask()
    },
    async getxattr(ctx, args) {
      const dict = new Dict()
      const gfid = asked[args.name]
      if (gfid !== undefined) dict.setBytes(args.name, gfidToBytes(gfid))
      else if (args.name === COUNT) dict.setUint(COUNT, disk.pending.size)
      else if (args.name === DIRTY_COUNT) {
        const well = args.xdata?.has(WITHOUT_LOCKED) === true ? changing.onlyLockedCount : 0
        dict.setUint(DIRTY_COUNT, disk.dirty.size - well)
      } else return self.child.getxattr(ctx, args)
      return { ok: true, dict }
    },
    async opendir(ctx, args) {
      return views.has(args.loc.inode.gfid) ? { ok: true } : self.child.opendir(ctx, args)
    },
    async readdir(ctx, args) {
      const view = views.get(args.fd.inode.gfid)
      const isOnlyLocked = (gfid: Gfid): boolean =>
        view?.kind === 'dirty' && changing.isOnlyLocked(gfid)
      return view === undefined
        ? self.child.readdir(ctx, args)
        : readView(disk, view, args, isOnlyLocked)
    },
    async unlink(ctx, args) {
      const view = views.get(args.loc.pargfid)
      if (view === undefined) return self.child.unlink(ctx, args)
      const gfid = view.kind === 'dirty' ? parseGfid(args.loc.name) : undefined
      if (gfid !== undefined) {
        if (changing.has(gfid)) return failure(Errno.EBUSY)
        changing.gone(gfid)
      }
      return removed(removeFrom(disk, view, args.loc.name))
    },
    async rmdir(ctx, args) {
      const view = views.get(args.loc.pargfid)
      if (view === undefined) return self.child.rmdir(ctx, args)
      const gfid = parseGfid(args.loc.name)
      return removed(gfid !== undefined && disk.names.delete(gfid))
    },
    dump: () => ({ pending: disk.pending.size, dirty: disk.dirty.size }),
  }
}

function listOf(gfids: Set<Gfid>): GfidList {
  return { add: gfid => gfids.add(gfid), remove: gfid => gfids.delete(gfid), all: () => gfids }
}

/**
 * Adds to or removes from the indices according to the counters. Returns true if one was a pending
 * counter.
 */
function list(disk: Disk, gfid: Gfid, counters: Dict, all: boolean): boolean {
  let pending = false
  let blames = false
  for (const key of counters.keys()) {
    const bytes = counters.getBytes(key)
    if (bytes === undefined || !(key.startsWith(PENDING_PREFIX) || key === DISPERSE_DIRTY)) continue
    if (key.startsWith(DIRTY_PREFIX)) {
      if (!isZero(bytes)) disk.dirty.add(gfid)
      else if (all) disk.dirty.delete(gfid)
    } else {
      pending = true
      blames ||= !isZero(bytes)
    }
  }
  if (blames) disk.pending.add(gfid)
  else if (pending && all) disk.pending.delete(gfid)
  return pending
}

function lookupView(
  self: XlatorSelf,
  disk: Disk,
  views: Map<Gfid, View>,
  view: View,
  loc: FopArgs['lookup']['loc'],
): Reply<'lookup'> {
  const postparent = iattOf(loc.pargfid, S_IFDIR)
  if (loc.name === '') return { ok: true, stat: iattOf(loc.gfid, S_IFDIR), postparent }
  const gfid = self.env.random.uuid()
  if (view.kind === 'directories') {
    const of = parseGfid(loc.name)
    if (of === undefined || !disk.names.has(of)) return failure(Errno.ENOENT)
    views.set(gfid, { kind: 'names', of })
    return { ok: true, stat: iattOf(gfid, S_IFDIR), postparent }
  }
  if (!namesIn(disk, view).includes(loc.name)) return failure(Errno.ENOENT)
  return { ok: true, stat: iattOf(gfid, S_IFREG), postparent }
}

function namesIn(disk: Disk, view: View): string[] {
  switch (view.kind) {
    case 'pending':
      return [...disk.pending].map(gfidText)
    case 'dirty':
      return [...disk.dirty].map(gfidText)
    case 'directories':
      return [...disk.names.keys()].map(gfidText)
    default:
      return [...(disk.names.get(view.of) ?? [])]
  }
}

/** In the order of the texts; a cookie is a hash of the text, so that it stays while others go. */
function readView(
  disk: Disk,
  view: View,
  args: FopArgs['readdir'],
  isOnlyLocked: (gfid: Gfid) => boolean,
): Reply<'readdir'> {
  const all = namesIn(disk, view)
    .filter(name => !isOnlyLocked(parseGfid(name) ?? NULL_GFID))
    .map(name => ({ name, cookie: cookieOf(name) }))
    .sort((one, other) => (one.cookie < other.cookie ? -1 : 1))
    .filter(({ cookie }) => cookie > args.offset)
  const entries: Dirent[] = []
  const asksType = args.xdata?.has('get-gfid-type') === true
  let room = args.size
  for (const { name, cookie } of all) {
    room -= ENTRY_BYTES + name.length
    if (room < 0 && entries.length > 0) return { ok: true, entries, eof: false }
    const type = asksType ? typeOf(disk, name) : 0
    entries.push({ name, ino: cookie, offset: cookie, type })
  }
  return { ok: true, entries, eof: true }
}

function cookieOf(name: string): bigint {
  let hash = 0xcbf29ce4n
  for (let i = 0; i < name.length; i++)
    hash = ((hash ^ BigInt(name.charCodeAt(i))) * 0x100000001b3n) & 0xffff_ffff_ffffn
  return hash + 1n
}

function typeOf(disk: Disk, name: string): number {
  const gfid = parseGfid(name)
  const file =
    gfid === undefined ? undefined : disk.store.find({ gfid } as FopArgs['lookup']['loc'])
  return file === undefined || 'ok' in file ? 0 : file.mode >> 12
}

function removeFrom(disk: Disk, view: View, name: string): boolean {
  if (view.kind === 'names') return disk.names.get(view.of)?.delete(name) === true
  const gfid = parseGfid(name)
  if (gfid === undefined || view.kind === 'directories') return false
  return disk[view.kind].delete(gfid)
}

function removed(was: boolean): Reply<'unlink'> {
  if (!was) return failure(Errno.ENOENT)
  return { ok: true, preparent: new Iatt(), postparent: new Iatt() }
}

function iattOf(gfid: Gfid, type: number): Iatt {
  const iatt = new Iatt()
  iatt.gfid = gfid
  iatt.flags = 0x17ff
  iatt.mode = type | 0o600
  iatt.nlink = 1
  return iatt
}
