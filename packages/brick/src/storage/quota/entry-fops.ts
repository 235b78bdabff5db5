/** The fops that create, remove and move entries. */

import {
  type Ctx,
  entryLoc,
  type Failure,
  type FopArgs,
  hasLinktoMode,
  LINKTO_KEY,
  type Loc,
  type OnLoc,
  S_IFREG,
} from '@ashlar/core'
import { SHARD_MARKER_DIRECTORY_GFID } from '@ashlar/formats'
import { DIRECTORY_HEAL_KEY } from '../posix/rename.ts'
import type { BrickQuota } from './brick-quota.ts'
import { OVER_QUOTA } from './data-fops.ts'
import { isCharged } from './enforcer.ts'
import type { Tracked } from './tracked.ts'
import type { Usage } from './protocol.ts'
import { ONE_DIRECTORY } from './scan.ts'

const ONE_FILE: Usage = Object.freeze({ bytes: 0, files: 1, directories: 0 })

type Call<R> = () => Promise<R | Failure>
type Ok = { readonly ok: true }

/** mknod, symlink and create. A create may open, and truncate, an existing file instead. */
export async function createFile<R extends Ok>(
  quota: BrickQuota,
  ctx: Ctx,
  { loc, xdata, mode = 0 }: OnLoc & { readonly mode?: number },
  call: Call<R>,
): Promise<R | Failure> {
  const existing = quota.ledger.entry(loc)
  // Deleting a sharded file starts with the creation of a marker, which must work at the limit.
  const marker = loc.pargfid === SHARD_MARKER_DIRECTORY_GFID
  const linkto = xdata?.has(LINKTO_KEY) === true && hasLinktoMode({ mode: mode | S_IFREG })
  if (existing === undefined)
    return create(quota, loc, !isCharged(ctx) || linkto || marker ? undefined : ONE_FILE, call)
  quota.handBack.flag(loc.pargfid)
  const reply = await holding(quota, [existing], call)
  if (reply.ok && existing.kind === 'file') quota.ledger.changed(existing)
  return reply
}

export async function mkdir<R extends Ok>(
  quota: BrickQuota,
  ctx: Ctx,
  { loc, xdata }: FopArgs['mkdir'],
  call: Call<R>,
): Promise<R | Failure> {
  const { brick, ledger } = quota
  if (ledger.entry(loc) !== undefined) return call()
  const heals = xdata?.has(DIRECTORY_HEAL_KEY) === true
  const gfid = heals ? xdata?.getGfid('gfid-req') : undefined
  const handle = gfid === undefined ? -1 : brick.handles.readDirectoryHandle(gfid)
  if (typeof handle !== 'number') {
    // The brick has the directory under another name, and renames it.
    const { inodes } = brick.self
    const oldloc = entryLoc(inodes.obtain(handle.parent), handle.name, inodes.create())
    const source = ledger.entry(oldloc)
    if (source !== undefined && source.gfid === gfid) return move(quota, source, oldloc, loc, call)
  }
  const markers = xdata?.getGfid('gfid-req') === SHARD_MARKER_DIRECTORY_GFID
  return create(quota, loc, !isCharged(ctx) || heals || markers ? undefined : ONE_DIRECTORY, call)
}

export async function link<R extends Ok>(
  quota: BrickQuota,
  ctx: Ctx,
  { oldloc, newloc }: FopArgs['link'],
  call: Call<R>,
): Promise<R | Failure> {
  const file = quota.ledger.file(oldloc.inode)
  if (file === undefined) return call()
  if (isCharged(ctx) && !(await quota.enforcer.admitMove(file, file.parents, newloc.pargfid)))
    return OVER_QUOTA
  quota.handBack.flag(newloc.pargfid)
  const reply = await call()
  if (reply.ok) quota.ledger.relinked(file, undefined, newloc.pargfid)
  return reply
}

/** unlink and rmdir. `tree`: self-heal discards a directory with its contents. */
export async function remove<R extends Ok>(
  quota: BrickQuota,
  loc: Loc,
  tree: boolean,
  call: Call<R>,
): Promise<R | Failure> {
  const object = quota.ledger.entry(loc)
  if (object === undefined) return call()
  quota.handBack.flag(loc.pargfid)
  const reply = await holding(quota, [object], call)
  if (!reply.ok) return reply
  if (!tree) quota.ledger.removed(object, loc.pargfid)
  else quota.accounts.discardTree(loc.pargfid)
  return reply
}

export async function rename<R extends Ok>(
  quota: BrickQuota,
  ctx: Ctx,
  { oldloc, newloc }: FopArgs['rename'],
  call: Call<R>,
): Promise<R | Failure> {
  let source = quota.ledger.entry(oldloc)
  if (source !== undefined && isCharged(ctx) && oldloc.pargfid !== newloc.pargfid) {
    const inside = source.kind === 'file' ? source.parents : [source.parent]
    if (!(await quota.enforcer.admitMove(source, inside, newloc.pargfid))) return OVER_QUOTA
    source = quota.ledger.entry(oldloc)
  }
  return source === undefined ? call() : move(quota, source, oldloc, newloc, call)
}

async function move<R extends Ok>(
  quota: BrickQuota,
  source: Tracked,
  { pargfid: from }: Loc,
  newloc: Loc,
  call: Call<R>,
): Promise<R | Failure> {
  const target = quota.ledger.entry(newloc)
  quota.handBack.flag(from)
  quota.handBack.flag(newloc.pargfid)
  const reply = await holding(quota, target === undefined ? [source] : [source, target], call)
  // Between two links of one file, rename(2) does nothing.
  if (!reply.ok || target?.gfid === source.gfid) return reply
  if (target !== undefined) quota.ledger.removed(target, newloc.pargfid)
  quota.ledger.moved(source, from, newloc.pargfid)
  return reply
}

/** Without `growth` the limits do not apply. */
async function create<R extends Ok>(
  quota: BrickQuota,
  loc: Loc,
  growth: Usage | undefined,
  call: Call<R>,
): Promise<R | Failure> {
  const { enforcer } = quota
  const accounts = quota.accounts.above(loc.pargfid)
  const admitted = growth === undefined || enforcer.admit(accounts, growth)
  if (admitted !== true && !(await admitted)) return OVER_QUOTA
  quota.handBack.flag(loc.pargfid)
  try {
    // Another create of the name may have run while this one waited.
    const isNew = admitted === true || quota.ledger.entry(loc) === undefined
    const reply = await call()
    if (reply.ok && isNew) quota.ledger.created(loc)
    return reply
  } finally {
    if (growth !== undefined) enforcer.release(accounts, growth)
  }
}

/** Keeps the inodes in the table during the call: their tracked state is dropped with them. */
async function holding<R>(
  { brick }: BrickQuota,
  objects: readonly Tracked[],
  call: () => Promise<R>,
): Promise<R> {
  const { inodes } = brick.self
  const held = objects.map(({ gfid }) => inodes.ref(inodes.obtain(gfid)))
  try {
    return await call()
  } finally {
    for (const inode of held) inodes.unref(inode)
  }
}
