/**
 * Disperse's rules for batches (shared/heal/whole-files.ts). A file qualifies if all its fragments are
 * good and agree, and no interrupted write is left to recover.
 */

import {
  BATCH_FILE_BYTES_MAX,
  type Dict,
  type Iatt,
  type LookupReply,
  type WholeFile,
  Xattrop,
} from '@ashlar/core'
import {
  BAD_INODE,
  type ChildMask,
  decodeState,
  EC_CONFIG_KEY,
  encodeDelta,
  first,
  fragmentBytes,
  type FragmentState,
  groupBy,
  has,
  indices,
  isZeroPair,
  NO_CHILDREN,
  pairDifference,
  requestState,
  resolveFragments,
  SessionAction,
  without,
  ZERO_PAIR,
} from '@ashlar/formats'
import { LIST_XATTRS, withOtherMtime } from '../../shared/heal/attributes.ts'
import { HEAL_CTX } from '../../shared/heal/context.ts'
import type { Copies, CopyRules, WholeCopy } from '../../shared/heal/whole-files.ts'
import { succeeded } from '../../shared/replies.ts'
import { decodeVerified } from '../code/verify.ts'
import type { DisperseSet } from '../disperse-set.ts'
import { UndoSession } from '../undo/session.ts'
import { volumeXattrs } from './metadata.ts'
import { attributesKey } from './survey.ts'

export function copyRules(set: DisperseSet, sinks: ChildMask): CopyRules {
  return {
    readers: without(set.all, sinks),
    sizeMax: BATCH_FILE_BYTES_MAX,
    xdata: requestState().setInt(LIST_XATTRS, 1),
    op: Xattrop.ADD_ARRAY64,
    plan: copies => planCopy(set, copies, sinks),
  }
}

async function planCopy(
  set: DisperseSet,
  copies: Copies,
  sinks: ChildMask,
): Promise<WholeCopy | undefined> {
  const holders = without(set.all, sinks)
  const found = (index: number): LookupReply => asLookup(copies[index] as WholeFile)
  const states = copies.map(file => file && decodeState(file.xattrs, file.stat.size))
  const resolved = resolveFragments(set, states)
  if (resolved?.good !== holders) return undefined
  const { version, size } = resolved
  const isWhole = (index: number): boolean => {
    const state = states[index] as FragmentState
    const isLevel = isZeroPair(pairDifference(state.version, version)) && state.size === size
    const isMarked = found(index).xdata?.has(BAD_INODE) === true
    return isLevel && !isMarked && state.fragmentBytes === fragmentBytes(set, size)
  }
  if (!indices(holders).every(isWhole)) return undefined
  if (groupBy(holders, index => attributesKey(found(index))).length > 1) return undefined
  // A batch removes the holders' dirty marks, but would not repair an mtime that one of them has lost.
  if (withOtherMtime(holders, index => found(index).stat) !== NO_CHILDREN) return undefined
  const source = found(first(holders))
  if (resolved.suspect && (await needsRecovery(set, holders, source.stat))) return undefined
  const fragments = encodeFor(set, sinks, copies, size)
  if (fragments === undefined) return undefined
  const xattrs = encodeDelta({ version, size }).setBytes(EC_CONFIG_KEY, set.config)
  for (const [name, value] of volumeXattrs(source)) xattrs.setBytes(name, value)
  return {
    forSink: index => ({ stat: source.stat, xattrs, content: fragments[index] as Buffer }),
    countersFor: index => withoutMark(states[index] as FragmentState),
  }
}

function asLookup({ stat, xattrs }: WholeFile): LookupReply {
  return { ok: true, stat, postparent: stat, xdata: xattrs }
}

/** A file that was written during an outage is dirty too, but its writer has ended the undo logs. */
function needsRecovery(set: DisperseSet, holders: ChildMask, stat: Iatt): Promise<boolean> {
  return set.withInode(stat.gfid, stat.type, async inode => {
    const undo = new UndoSession(set.env.random)
    const query = undo.request(SessionAction.QUERY)
    const replies = await set.addTo(holders, HEAL_CTX, inode, () => ({ dirty: ZERO_PAIR }), query)
    undo.observe(SessionAction.QUERY, replies)
    return succeeded(replies) !== holders || (undo.abandoned | undo.unsynced) !== NO_CHILDREN
  })
}

/** The sinks' fragments. Undefined if the holders disagree, or have data beyond the end of the file. */
function encodeFor(
  set: DisperseSet,
  sinks: ChildMask,
  copies: Copies,
  size: number,
): (Buffer | undefined)[] | undefined {
  const data = Buffer.allocUnsafe(set.stripeCeiling(size))
  const fragments = set.children.map((_, index) =>
    has(sinks, index) ? Buffer.allocUnsafe(fragmentBytes(set, size)) : undefined,
  )
  if (size === 0) return fragments
  const contents = copies.map(file => file?.content)
  const outliers = decodeVerified(set.codec, contents, data)
  if (outliers?.length !== 0 || data.subarray(size).some(byte => byte !== 0)) return undefined
  set.codec.encode(data, fragments)
  return fragments
}

function withoutMark({ dirty }: FragmentState): Dict | undefined {
  return isZeroPair(dirty) ? undefined : encodeDelta({ dirty: pairDifference(ZERO_PAIR, dirty) })
}
