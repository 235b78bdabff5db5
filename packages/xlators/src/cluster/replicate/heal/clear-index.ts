/**
 * Removes inodes with nothing pending from the heal indices. A brick keeps an index entry while any
 * counter of the inode is set, even one for a brick that this set does not have. Either that brick
 * is new and this graph is outdated, or it was removed and will never be healed. glusterd knows
 * which: a new brick is in the volfile before any client blames it.
 */

import {
  Dict,
  errnoText,
  type Gfid,
  inodeLoc,
  isGone,
  parseVolfile,
  type Step,
  Xattrop,
} from '@ashlar/core'
import { decodeCounters, encodeCounters, isZero, negated } from '@ashlar/formats'
import { failuresIn } from '../../shared/replies.ts'
import type { ReplicaSet } from '../replica-set.ts'
import { HEALED, HealJob, type Outcome, unhealed } from './job.ts'
import { touchCounters } from './undo.ts'

const PREFIX = 'trusted.afr.'

/** Returns false if the entries must stay, because a brick that this graph lacks needs a heal. */
export async function clearIndex(set: ReplicaSet, gfid: Gfid): Promise<boolean> {
  using job = new HealJob(set, gfid)
  const asked = new Dict().setInt(`${PREFIX}*`, 0)
  const left = await set.onAll(set.up, async child => {
    const steps = [touchCounters(set, job.inode, asked)]
    const reply = await child.compound(job.ctx, { steps })
    const answer = reply.ok ? reply.replies[0] : undefined
    return foreignCounters(set, answer?.ok === true ? answer.xdata : undefined)
  })
  const keys = left.flatMap(counters => [...(counters?.keys() ?? [])])
  if (keys.length === 0) return true
  // A key that was read before glusterd's reply, and matches no brick in it, belongs to a removed
  // brick.
  const members = await membersNow(set)
  if (members === undefined || keys.some(key => members.has(key))) return false
  await set.onAll(set.up, (child, index) => {
    const steps = [subtractStep(job, left[index] ?? new Dict()), touchCounters(set, job.inode)]
    return child.compound(job.ctx, { steps })
  })
  return true
}

/** Sets all counters of an inode to zero without a heal. It is idempotent, and so needs no lock. */
export async function resetChangelog({ set, ctx, loc, members }: HealJob): Promise<Outcome> {
  const dict = new Dict()
  for (const key of [...set.pendingKeys, set.dirtyKey])
    dict.setBytes(key, encodeCounters([0, 0, 0]))
  const replies = await set.onAll(members, async child => {
    const reset = await child.xattrop(ctx, { loc, op: Xattrop.GET_AND_SET, dict })
    // The index follows the counters in the reply, which were the old ones.
    return reset.ok ? child.xattrop(ctx, { loc, op: Xattrop.ADD_ARRAY, dict }) : reset
  })
  const failed = failuresIn(replies).find(each => !isGone(each))
  return failed === undefined ? HEALED : unhealed(failed.errno, errnoText(failed.errno))
}

/** A brick's pending counters for bricks that are not in the set. */
function foreignCounters(set: ReplicaSet, stored: Dict | undefined): Dict {
  const own = new Set([...set.pendingKeys, set.dirtyKey])
  const foreign = new Dict()
  for (const key of stored?.keys() ?? []) {
    const bytes = stored?.getBytes(key)
    if (!key.startsWith(PREFIX) || own.has(key) || isZero(decodeCounters(bytes))) continue
    foreign.setBytes(key, bytes as Buffer)
  }
  return foreign
}

/** Subtracts only the values that were read: a new brick may reuse a removed brick's key. */
function subtractStep(job: HealJob, counters: Dict): Step {
  const dict = new Dict()
  for (const key of counters.keys())
    dict.setBytes(key, encodeCounters(negated(decodeCounters(counters.getBytes(key)))))
  return { fop: 'xattrop', args: { loc: inodeLoc(job.inode), op: Xattrop.ADD_ARRAY, dict } }
}

/** The pending keys of the set in the newest volfile; undefined if that is not available. */
async function membersNow(set: ReplicaSet): Promise<ReadonlySet<string> | undefined> {
  const text = await set.self.graph.process.newestVolfile?.()
  if (text === undefined) return undefined
  for (const { type, options } of parseVolfile(text).nodes) {
    const names = options.get('afr-pending-xattr')
    if (type !== 'cluster/replicate' || names === undefined) continue
    const keys = new Set(names.split(',').map(name => `${PREFIX}${name.trim()}`))
    if (set.pendingKeys.some(key => keys.has(key))) return keys
  }
  return undefined
}
