/**
 * Heals a directory's xattrs from its MDS subvolume to the others. They include ACLs, which each
 * brick enforces from its own xattrs. Facts: `dht_dir_heal_xattrs`,
 * xlators/cluster/dht/src/dht-selfheal.c.
 */

import {
  type Ctx,
  Dict,
  Errno,
  type Failure,
  type Loc,
  type Reply,
  type Subvolume,
  valueBytes,
  Xattrop,
  xattrRules,
} from '@ashlar/core'
import { syncEntries } from '../../../barriers.ts'
import type { Distribution } from '../volume.ts'

/**
 * Attempts while other clients keep changing the xattrs. The next lookup then continues the heal.
 */
const ROUNDS_MAX = 5
const MDATA = 'trusted.glusterfs.mdata'

/** Adjusts the MDS counter of changes that have not reached all subvolumes. */
export function count(
  volume: Distribution,
  ctx: Ctx,
  loc: Loc,
  mds: Subvolume,
  by: number,
): Promise<Reply<'xattrop'>> {
  const delta = Buffer.alloc(4)
  delta.writeInt32BE(by)
  return mds.xattrop(ctx, {
    loc,
    op: Xattrop.ADD_ARRAY,
    dict: new Dict().setBytes(volume.mdsKey, delta),
  })
}

/**
 * Copies the xattrs from `mds` to `others` without a lock. A client changes the MDS first, so if
 * the MDS is unchanged after the copy, any concurrent change reaches the others after this heal.
 * `counted`, the counter before the heal, is subtracted instead of resetting the counter, so that a
 * concurrent partial change stays recorded. If two heals race, the next lookup heals any remainder.
 * Returns true if the xattrs are equal.
 */
export async function healXattrs(
  volume: Distribution,
  ctx: Ctx,
  loc: Loc,
  mds: Subvolume,
  counted: number,
  others = volume.children.filter(child => child !== mds),
): Promise<boolean> {
  let wanted = await read(ctx, loc, mds)
  for (let round = 0; wanted !== undefined && round < ROUNDS_MAX; round++) {
    const from = wanted
    // A change that is still in progress may not be synced on the MDS yet.
    if (counted !== 0 && (await syncCopies(volume, ctx, loc, [mds])) !== undefined) return false
    const done = await Promise.all(others.map(child => write(ctx, loc, child, from)))
    if (done.includes(false)) return false
    const canLose = counted !== 0 || from.size > 0
    if (canLose && (await syncCopies(volume, ctx, loc, others)) !== undefined) return false
    wanted = await read(ctx, loc, mds)
    if (wanted === undefined || differing(from, wanted).length > 0) continue
    if (counted === 0) return true
    const now = await mds.getxattr(ctx, { loc, name: volume.mdsKey })
    const still = now.ok ? now.dict.getBytes(volume.mdsKey)?.readInt32BE(0) : undefined
    if (still === counted) await count(volume, ctx, loc, mds, -counted)
    return true
  }
  return false
}

/**
 * Makes the xattrs durable on `children`. A lookup compares xattrs only while the counter is nonzero,
 * so a power failure must not be able to make the copies differ at any other time.
 */
export async function syncCopies(
  { self }: Distribution,
  ctx: Ctx,
  { gfid }: Loc,
  children: readonly Subvolume[],
): Promise<Failure | undefined> {
  const directory = self.inodes.obtain(gfid)
  const replies = await Promise.all(children.map(child => syncEntries(self, ctx, child, directory)))
  return replies.find(failed => failed !== undefined)
}

type Values = ReadonlyMap<string, Buffer>

async function read(ctx: Ctx, loc: Loc, child: Subvolume): Promise<Values | undefined> {
  const reply = await child.getxattr(ctx, { loc, name: '' })
  if (!reply.ok) return undefined
  const values = new Map<string, Buffer>()
  for (const [key, value] of reply.dict) {
    // Each subvolume has its own times.
    if (xattrRules(key).healedFromMds && key !== MDATA)
      values.set(key, valueBytes(value) ?? Buffer.alloc(0))
  }
  return values
}

/** The keys that are missing on one side or have different values. */
function differing(one: Values, other: Values): string[] {
  return [...new Set([...one.keys(), ...other.keys()])].filter(key => {
    const value = one.get(key)
    return value === undefined || other.get(key)?.equals(value) !== true
  })
}

/** Makes the healable xattrs on `child` equal to `wanted`. */
async function write(ctx: Ctx, loc: Loc, child: Subvolume, wanted: Values): Promise<boolean> {
  const present = await read(ctx, loc, child)
  if (present === undefined) return false
  const dict = new Dict()
  for (const key of differing(present, wanted)) {
    const value = wanted.get(key)
    if (value !== undefined) {
      dict.setBytes(key, value)
      continue
    }
    const removed = await child.removexattr(ctx, { loc, name: key })
    if (!removed.ok && removed.errno !== Errno.ENODATA) return false
  }
  return dict.size === 0 || (await child.setxattr(ctx, { loc, dict, flags: 0 })).ok
}
