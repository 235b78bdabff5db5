/** Heals a file for which no brick has a name, and which some bricks lack. No entry heal finds such a file. */

import {
  assert,
  Dict,
  Errno,
  type Failure,
  failure,
  gfidText,
  type Iatt,
  type Inode,
  inodeLoc,
  isGone,
  UNLINKED_LOOKUP,
  valueBytes,
} from '@ashlar/core'
import { type ChildMask, type CommandResult, majority, OPEN_FD_COUNT, size } from '@ashlar/formats'
import type { ChildSet } from '../child-set.ts'
import { failuresIn, type Lookups, NO_QUORUM, succeeded, whose } from '../replies.ts'
import { HEAL_CTX } from './context.ts'
import { inspectBrick } from './inspect-brick.ts'
import { syncInode } from './sync.ts'

export interface NamelessRules {
  /** Records on `holders` that `sinks` lack the whole file, which adds it to their heal indices. */
  mark(inode: Inode, holders: ChildMask, sinks: ChildMask): Promise<Failure | undefined>
  /** The xattrs which show that a sink's new file is empty. */
  emptyState(sink: number): Dict
}

interface Nameless {
  readonly stat: Iatt
  readonly holders: ChildMask
  readonly sinks: ChildMask
  /** A client has it open, and the sinks can get it. */
  readonly isHealable: boolean
}

/** Returns the xdata of a lookup by gfid that also finds a deleted open file. */
export function evenIfNameless(xdata = new Dict()): Dict {
  return xdata.setUint(UNLINKED_LOOKUP, 1)
}

/** While most bricks have a name for the file, the others count as lacking it, so that a heal restores their entries. */
export function preferringNamed(set: ChildSet, replies: Lookups): Lookups {
  const named = whose(replies, set.all, reply => reply.ok && reply.stat.nlink > 0)
  if (size(named) < majority(set.count)) return replies
  return replies.map(reply =>
    reply?.ok === true && reply.stat.isRegular && reply.stat.nlink === 0
      ? failure(Errno.ESTALE)
      : reply,
  )
}

/** Undefined if a brick has a name for the file, or fails to tell. */
export async function findNameless(set: ChildSet, inode: Inode): Promise<Nameless | undefined> {
  const args = { loc: inodeLoc(inode), xdata: evenIfNameless().setUint(OPEN_FD_COUNT, 0) }
  const replies = await set.onAll(set.up, child => child.lookup(HEAL_CTX, args))
  const found = replies.filter(reply => reply?.ok === true)
  const [one] = found
  if (one === undefined || found.some(({ stat }) => stat.nlink > 0)) return undefined
  if (!failuresIn(replies).every(isGone)) return undefined
  const holders = succeeded(replies)
  const sinks = whose(replies, set.all, reply => !reply.ok)
  const isOpen = found.some(({ xdata }) => (xdata?.getNumber(OPEN_FD_COUNT) ?? 0) > 0)
  const isHealable = isOpen && canHealNameless(set, holders) && set.areAshlar(sinks)
  return { stat: one.stat, holders, sinks, isHealable }
}

/** The bricks that have freed a file have freed its changelog too, so a minority may be stale unknowingly. */
export function canHealNameless(set: ChildSet, holders: ChildMask): boolean {
  return 2 * size(holders) >= set.count
}

/** Creates an open file on the sinks, for the usual heal to fill. Undefined if the file has a name. */
export async function healNameless(
  set: ChildSet,
  rules: NamelessRules,
  inode: Inode,
): Promise<'created' | 'gone' | Failure | undefined> {
  const found = await findNameless(set, inode)
  if (found === undefined) return undefined
  if (!found.isHealable)
    return set.up === set.all ? setOrphansAside(set, inode, found.holders) : NO_QUORUM
  return createOnSinks(set, rules, inode, found)
}

/** A client without the volume's password gets EPERM, and its mark leaves the rest to the self-heal daemon. */
export async function createOnSinks(
  set: ChildSet,
  rules: NamelessRules,
  inode: Inode,
  found: Nameless,
): Promise<'created' | Failure> {
  const { holders, sinks } = found
  assert(found.stat.nlink === 0, 'only an entry heal creates a file that has a name')
  const { mode, uid, gid, type } = found.stat
  inode.type ||= type
  const unmarked =
    (await rules.mark(inode, holders, sinks)) ?? failuresIn(await syncInode(set, holders, inode))[0]
  if (unmarked !== undefined) return unmarked
  const results = await set.onAll(sinks, (child, index) => {
    const state = [...rules.emptyState(index)].map(
      ([key, value]) => [key, valueBytes(value)?.toString('hex') ?? ''] as const,
    )
    const xattrs = Object.fromEntries(state)
    return inspectBrick(child, 'createNameless', {
      gfid: gfidText(inode.gfid),
      mode,
      uid,
      gid,
      xattrs,
    })
  })
  return failureOf(results) ?? 'created'
}

/** A power failure can keep a deleted file's handle without its name. A brick frees any other nameless file itself. */
export async function setOrphansAside(
  set: ChildSet,
  { gfid }: Inode,
  holders: ChildMask,
): Promise<'gone' | Failure> {
  const able = holders & set.ashlarBricks
  const results = await set.onAll(able, child =>
    inspectBrick(child, 'setOrphanAside', { gfid: gfidText(gfid) }),
  )
  return failureOf(results) ?? 'gone'
}

export function failureOf(
  results: readonly (CommandResult | Failure | undefined)[],
): Failure | undefined {
  const failed = results.find(result => result !== undefined && !('value' in result))
  return failed && ('ok' in failed ? failed : failure(Errno.EIO))
}
