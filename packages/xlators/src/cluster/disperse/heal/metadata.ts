/** Metadata heal: copies owner, mode, xattrs and times from the good bricks to the others. */

import {
  callFop,
  Dict,
  Errno,
  type Failure,
  inodeLoc,
  type Loc,
  type LookupReply,
  type PlainFop,
  SetAttr,
  type Step,
} from '@ashlar/core'
import { type ChildMask, first, groupBy, withoutEcXattrs } from '@ashlar/formats'
import { LIST_XATTRS, sameTimes, sharedXattrs, xattrChange } from '../../shared/heal/attributes.ts'
import { untouched } from '../../shared/heal/context.ts'
import { evenIfNameless } from '../../shared/heal/nameless.ts'
import type { DisperseSet } from '../disperse-set.ts'
import type { InodeLock } from '../inode-lock.ts'
import { firstFailure, type Unhealed, unhealed } from './outcome.ts'
import { attributesKey } from './survey.ts'

const TIMES = SetAttr.ATIME | SetAttr.MTIME | SetAttr.CTIME

/** The xattrs that all bricks have in common, from a lookup with LIST_XATTRS. */
export function volumeXattrs({ xdata }: LookupReply): Map<string, Buffer> {
  return sharedXattrs({ xdata: xdata && withoutEcXattrs(xdata) })
}

/** Good bricks differ only by an unacknowledged change, so the most common attributes win. */
export async function healMetadata(
  set: DisperseSet,
  lock: InodeLock,
  bricks: ChildMask,
): Promise<Unhealed | undefined> {
  const loc = inodeLoc(lock.inode)
  const xdata = evenIfNameless().setInt(LIST_XATTRS, 1)
  const replies = await set.onAll(bricks, child => child.lookup(lock.ctx, { loc, xdata }))
  const unread = firstFailure(set, replies, 'read the attributes')
  if (unread !== undefined) return unread
  const found = (index: number): LookupReply => replies[index] as LookupReply
  const [common] = groupBy(lock.good & bricks, index => attributesKey(found(index)))
  if (common === undefined) return unhealed(Errno.EIO, 'no brick has valid attributes')
  // An inode that the entry heal has just created is good if its version is 0, but has new times.
  const [sameAge = common] = groupBy(
    common,
    i => `${found(i).stat.mtime} ${found(i).stat.mtimeNsec}`,
  )
  const source = found(first(sameAge))
  const ctx = { ...lock.ctx, time: untouched(source.stat) }
  const results = await set.onAll(bricks, async (child, index): Promise<Failure | undefined> => {
    const steps = copySteps(loc, source, found(index))
    for (const step of steps) {
      const reply = await callFop<PlainFop>(child, step.fop, ctx, step.args)
      if (!reply.ok) return reply
    }
    return undefined
  })
  return firstFailure(set, results, 'store the attributes')
}

function copySteps(loc: Loc, source: LookupReply, sink: LookupReply): Step[] {
  const { stat } = source
  const steps: Step[] = []
  const wanted = volumeXattrs(source)
  const { remove, set } = xattrChange(volumeXattrs(sink), wanted)
  const differs = attributesKey(source) !== attributesKey(sink) || set.size > 0
  if (differs) {
    const valid = SetAttr.UID | SetAttr.GID | (stat.isSymlink ? 0 : SetAttr.MODE)
    steps.push({ fop: 'setattr', args: { loc, stat, valid } })
    // The chown has already removed this one.
    for (const name of remove.filter(each => each !== 'security.capability' || !stat.isRegular))
      steps.push({ fop: 'removexattr', args: { loc, name } })
    const dict = Dict.from(Object.fromEntries(wanted))
    if (dict.size > 0) steps.push({ fop: 'setxattr', args: { loc, dict, flags: 0 } })
  }
  if (differs || !sameTimes(stat, sink.stat) || stat.ctime !== sink.stat.ctime)
    steps.push({ fop: 'setattr', args: { loc, stat, valid: TIMES } })
  return steps
}
