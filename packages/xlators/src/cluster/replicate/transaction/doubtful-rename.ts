/**
 * A rename between two names of one file succeeds and keeps both. If only some replicas have such a target, they keep
 * the source while the others remove it, and no heal would notice.
 */

import { type Ctx, entryLoc, type Failure, isGone, type Step } from '@ashlar/core'
import { type ChildMask, NO_CHILDREN, where, without } from '@ashlar/formats'
import { type Lookups, NO_QUORUM, succeeded, whose } from '../../shared/replies.ts'
import type { ReadSelector } from '../read-selector.ts'
import type { ReplicaSet } from '../replica-set.ts'

/**
 * The members on which a rename has the same effect as on the current replicas of the target's directory. The
 * transaction blames the others as if they were down. `sources` are the members' lookups of the source.
 */
export async function membersForRename(
  { set, selector }: { readonly set: ReplicaSet; readonly selector: ReadSelector },
  ctx: Ctx,
  step: Step,
  members: ChildMask,
  sources: Lookups,
): Promise<ChildMask | Failure> {
  if (step.fop !== 'rename') return members
  const { parent, name } = step.args.newloc
  if (parent === undefined) return members
  const linked = whose(
    sources,
    members,
    reply => reply.ok && !reply.stat.isDirectory && reply.stat.nlink > 1,
  )
  const loc = entryLoc(parent, name, parent.table.create())
  const targets = await set.onAll(linked, child => child.lookup(ctx, { loc }))
  const unread = (replies: Lookups): ChildMask =>
    whose(replies, members, reply => !reply.ok && !isGone(reply))
  const keeping = where(set.count, index => {
    const [source, target] = [sources[index], targets[index]]
    return source?.ok === true && target?.ok === true && source.stat.gfid === target.stat.gfid
  })
  const moving = without(members, keeping | unread(sources) | unread(targets))
  if (moving === members || keeping === members) return members
  const state = await selector.state(ctx, parent)
  if ('ok' in state) return state
  const alike = without(keeping, state.accused) === NO_CHILDREN ? moving : keeping
  return set.hasQuorum(alike & succeeded(sources)) ? alike : NO_QUORUM
}
