/**
 * A sync whose quorum includes a stale replica. The changes that this replica has missed, and its blame, are
 * stored only by the current members. An absent brick can have lost both. With the stale one it would form a
 * quorum that overrules the synced state, so the stale replica first blames itself and the absent bricks.
 */

import {
  type Ctx,
  Dict,
  EMPTY_IATT,
  Errno,
  type Failure,
  failure,
  type Fd,
  type Inode,
  isGone,
  ROOT_CTX,
  Xattrop,
} from '@ashlar/core'
import {
  addCounters,
  ChangeKind,
  type Changelogs,
  type ChildMask,
  type Counters,
  countersOf,
  encodeCounters,
  has,
  indices,
  isZero,
  judgeReplicas,
  NO_CHILDREN,
  only,
  reporters,
  without,
  ZERO_COUNTERS,
} from '@ashlar/formats'
import { internalCtx } from '../../shared/child-set.ts'
import { failuresIn, NO_QUORUM, whose } from '../../shared/replies.ts'
import type { ReadSelector } from '../read-selector.ts'
import type { ReplicaSet } from '../replica-set.ts'
import { gfidLoc } from './lock-calls.ts'
import { isRefusal } from './refusal.ts'

/** Without `fd`, this client has changed the inode. */
interface Subject {
  readonly inode: Inode
  readonly fd?: Fd
}

/** Call before `members` sync. Fails with ENOTCONN if none of them has the current entries of a directory. */
export async function markStaleMembers(
  set: ReplicaSet,
  selector: ReadSelector,
  { inode, fd }: Subject,
  members: ChildMask,
): Promise<Failure | undefined> {
  const ctx = internalCtx(ROOT_CTX, set.nextOwner())
  const state = await selector.state(ctx, inode)
  if (!('ok' in state) && ((state.accused | state.accusedMetadata) & members) === NO_CHILDREN)
    return undefined
  const xdata = set.requestChangelog()
  const loc = gfidLoc(inode)
  const stats = await set.onAll(members, child =>
    fd === undefined ? child.stat(ctx, { loc, xdata }) : child.fstat(ctx, { fd, xdata }),
  )
  const isDirectory = stats.some(reply => reply?.ok === true && reply.stat.isDirectory)
  const logs = stats.map(reply => (reply?.ok === true ? set.changelog(reply.xdata) : undefined))
  if (!set.hasQuorum(reporters(logs))) return failuresIn(stats).find(each => !isGone(each))
  if (isDirectory && set.lacksGoodReplica(ChangeKind.ENTRY, logs)) return NO_QUORUM
  const marks = await set.onAll(reporters(logs), async (child, index) => {
    const dict = new Dict()
    for (const accused of indices(only(index) | without(set.all, reporters(logs)))) {
      const counters = missingBlame(set, logs, { isDirectory, index, accused })
      if (!isZero(counters))
        dict.setBytes(set.pendingKeys[accused] as string, encodeCounters(counters))
    }
    if (dict.size === 0) return undefined
    const args = { op: Xattrop.ADD_ARRAY, dict }
    return fd === undefined
      ? child.xattrop(ctx, { loc, ...args })
      : child.fxattrop(ctx, { fd, ...args })
  })
  const failed = failuresIn(marks).find(each => !isGone(each))
  if (failed === undefined || !isRefusal(failed)) return failed
  // Programs take EROFS from fsync for a file that needs no sync.
  const isReader = fd !== undefined && (await mayOnlyRead(set, ctx, fd, reporters(logs)))
  return isReader ? undefined : failure(Errno.EIO)
}

/** Such a client has changed nothing. A disk that has become read-only returns EROFS too, but on one member alone. */
async function mayOnlyRead(
  set: ReplicaSet,
  ctx: Ctx,
  fd: Fd,
  members: ChildMask,
): Promise<boolean> {
  const noChange = { fd, stat: EMPTY_IATT, valid: 0 }
  const replies = await set.onAll(members, child => child.fsetattr(ctx, noChange))
  return whose(replies, members, isRefusal) === members
}

/** The counters that the member `index` has yet to raise against `accused`. */
function missingBlame(
  set: ReplicaSet,
  logs: Changelogs,
  { isDirectory, index, accused }: { isDirectory: boolean; index: number; accused: number },
): Counters {
  let counters = ZERO_COUNTERS
  for (const kind of [isDirectory ? ChangeKind.ENTRY : ChangeKind.DATA, ChangeKind.METADATA]) {
    const { current } = judgeReplicas(set, kind, logs)
    const others = without(set.all, current)
    const isArbitersData = kind === ChangeKind.DATA && index === set.arbiter
    if (!has(others, index) || !set.hasQuorum(others) || isArbitersData) continue
    if (set.lacksGoodReplica(kind, logs) || logs[index]?.pending[accused]?.[kind] !== 0) continue
    counters = addCounters(counters, countersOf(kind, 1))
    // No granular index has the names that an absent brick may have lost. The data counter requests a full heal.
    if (kind === ChangeKind.ENTRY && accused !== index && set.options['granular-entry-heal'])
      counters = addCounters(counters, countersOf(ChangeKind.DATA, 1))
  }
  return counters
}
