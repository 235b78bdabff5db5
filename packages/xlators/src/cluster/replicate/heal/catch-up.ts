/**
 * Marks a recently changed inode after a power failure. A witness with a good replica blames the
 * doubted brick, as if that had been down. Between equals the inode only becomes dirty, so that
 * the heal merges directories and deletes nothing.
 */

import { Dict, type Failure, type Inode, inodeLoc, isGone, Xattrop } from '@ashlar/core'
import {
  accusersOf,
  CatchUpCall,
  CatchUpKey,
  ChangeKind,
  type ChildMask,
  completeReplicas,
  type Counters,
  encodeCounters,
  has,
  indices,
  isZero,
  NO_CHILDREN,
  only,
  setPeers,
  without,
} from '@ashlar/formats'
import type { CatchUpRules } from '../../shared/catch-up/comparison.ts'
import type { Doubt } from '../../shared/catch-up/doubts.ts'
import { HEAL_CTX } from '../../shared/heal/context.ts'
import { linksDiffer } from '../../shared/link-changes.ts'
import { failuresIn, succeeded } from '../../shared/replies.ts'
import type { ReplicaSet } from '../replica-set.ts'
import { attributesDiffer, requestXattrs } from './metadata.ts'
import {
  isReplica,
  logsOf,
  marked,
  parseReplica,
  present,
  type Replicas,
  statOf,
} from './replicas.ts'
import { ctimeOf, mtimeOf } from './split-brain.ts'

export function catchUpRules(set: ReplicaSet): CatchUpRules {
  const keysOf = (bricks: ChildMask): string[] =>
    set.pendingKeys.filter((_, index) => has(bricks, index))
  return {
    peers: set.pendingKeys,
    request: () => set.requestChangelog(requestXattrs()),
    async mark(inode, lookups, doubts) {
      const replicas = lookups.map(reply => parseReplica(set, reply))
      for (const doubt of doubts) {
        const { brick, witnesses } = doubt
        const blame = blameOf(set, replicas, doubt)
        const accusers = witnesses & present(replicas)
        const suspects = suspectsOf(set, replicas, brick, accusers)
        const failed =
          (await raise(set, inode, accusers, keysOf(only(brick)), blame)) ??
          (await raise(set, inode, only(brick), keysOf(suspects), [
            blame[ChangeKind.DATA],
            0,
            0,
          ])) ??
          (await raise(set, inode, only(brick), [set.dirtyKey], dirtOf(set, replicas, doubt)))
        if (failed !== undefined) return failed
        // A brick of a pair would copy this blame itself, but only after the heal has begun.
        if (set.count === 2 && accusers !== NO_CHILDREN && set.hasQuorum(only(brick)))
          await raise(set, inode, only(brick), keysOf(only(brick)), selfBlameOf(blame))
      }
      return undefined
    },
  }
}

/** The data counter of a directory is no blame, but requests a full heal. */
function selfBlameOf([data, metadata, entries]: Counters): Counters {
  return [entries === 0 ? data : 0, metadata, entries]
}

/** Call when a brick is up again. No heal notifies the others of that if it has missed only syncs. */
export async function announceReturn(set: ReplicaSet, index: number): Promise<void> {
  const xdata = setPeers(new Dict(), CatchUpKey.OUTLIVED, [set.pendingKeys[index] as string])
  const others = without(set.ashlarBricks, only(index))
  await set.onAll(others & set.up, child =>
    child.ipc(HEAL_CTX, { op: CatchUpCall.RETURNED, xdata }),
  )
}

/** The counters for which the witnesses blame the brick. Without a good witness a file would be in split-brain. */
function blameOf(set: ReplicaSet, replicas: Replicas, doubt: Doubt): Counters {
  const { brick, witnesses } = doubt
  const good = (kind: ChangeKind): number[] =>
    indices(witnesses & completeReplicas(set, kind, logsOf(replicas)))
  const lacks = !isReplica(replicas[brick])
  const metadata = good(ChangeKind.METADATA).some(
    other =>
      lacks ||
      linksDiffer([statOf(replicas, brick), statOf(replicas, other)]) ||
      attributesDiffer(replicas, only(brick) | only(other)) ||
      mtimesDiffer(set, replicas, brick, other),
  )
  const entries =
    good(ChangeKind.ENTRY).some(other => statOf(replicas, other).isDirectory) ||
    mayDeleteLostNames(set, replicas, doubt)
  // The lost names are in no granular index. A directory's data counter requests a full heal.
  if (entries) return [Number(set.options['granular-entry-heal']), Number(metadata), 1]
  const data = good(ChangeKind.DATA).some(other => {
    const { isRegular, size } = statOf(replicas, other)
    if (!isRegular || other === set.arbiter || has(marked(replicas), other)) return false
    if (lacks || brick === set.arbiter) return lacks
    // A writer clears the dirty mark only after every brick has synced.
    return (
      logsOf(replicas)[other]?.dirty[ChangeKind.DATA] !== 0 || statOf(replicas, brick).size < size
    )
  })
  return [Number(data), Number(metadata), 0]
}

/**
 * A stale witness can have names that the brick has lost. As the heal source, the brick would delete them. Without
 * any source, the heal merges the directory. Times come from the clients' clocks, so an older directory rules
 * that out only if its brick has synced nothing without this one.
 */
function mayDeleteLostNames(
  set: ReplicaSet,
  replicas: Replicas,
  { brick, witnesses, survivors }: Doubt,
): boolean {
  const own = replicas[brick]
  if (!isReplica(own) || !own.stat.isDirectory) return false
  // An acknowledged sync that the brick has missed is on a quorum of the others.
  if (!set.hasQuorum(without(set.all, only(brick)))) return false
  return indices(witnesses & present(replicas)).some(
    other => has(survivors, other) || ctimeOf(statOf(replicas, other)) >= ctimeOf(own.stat),
  )
}

/**
 * The bricks that a stale replica must blame, if it forms a quorum with a third brick and without its accusers.
 * That quorum would take it for current, or an absent replica, which may have lost the same writes.
 */
function suspectsOf(
  set: ReplicaSet,
  replicas: Replicas,
  brick: number,
  accusers: ChildMask,
): ChildMask {
  const own = replicas[brick]
  if (!isReplica(own) || !own.stat.isRegular) return NO_CHILDREN
  const earlier = accusersOf(ChangeKind.DATA, logsOf(replicas), only(brick))
  const others = without(set.all, accusers | earlier | only(brick))
  if (others === NO_CHILDREN || !set.hasQuorum(others | only(brick))) return NO_CHILDREN
  return only(brick) | without(set.dataBricks, present(replicas))
}

function dirtOf(set: ReplicaSet, replicas: Replicas, { brick, equals }: Doubt): Counters {
  const others = equals & present(replicas)
  const own = replicas[brick]
  if (others === NO_CHILDREN || !isReplica(own)) return [0, 0, 0]
  const data =
    own.stat.isRegular && indices(others).some(other => mtimesDiffer(set, replicas, brick, other))
  const metadata = attributesDiffer(replicas, others | only(brick))
  return [Number(data), Number(metadata), Number(own.stat.isDirectory)]
}

/** An arbiter does not store the times of writes. */
function mtimesDiffer(
  { arbiter }: ReplicaSet,
  replicas: Replicas,
  one: number,
  other: number,
): boolean {
  if (one === arbiter || other === arbiter) return false
  return mtimeOf(statOf(replicas, one)) !== mtimeOf(statOf(replicas, other))
}

/** Fails only if none of `bricks` could record the counters. */
async function raise(
  set: ReplicaSet,
  inode: Inode,
  bricks: ChildMask,
  keys: readonly string[],
  counters: Counters,
): Promise<Failure | undefined> {
  if (isZero(counters) || keys.length === 0) return undefined
  const dict = new Dict()
  for (const key of keys) dict.setBytes(key, encodeCounters(counters))
  const args = { loc: inodeLoc(inode), op: Xattrop.ADD_ARRAY, dict }
  const replies = await set.onAll(bricks, child => child.xattrop(HEAL_CTX, args))
  return succeeded(replies) === NO_CHILDREN
    ? failuresIn(replies).find(each => !isGone(each))
    : undefined
}
