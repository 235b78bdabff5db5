/** Compares the owner, mode and xattrs of one object, and the versions of its fragments. */

import { errnoText, gfidText, type Inode, isComparedXattr, type LookupReply } from '@ashlar/core'
import { type ChildMask, first, groupBy, NO_CHILDREN, size, without } from '@ashlar/formats'
import { sharedXattrs, withOtherMtime, xattrChange } from '../shared/heal/attributes.ts'
import { setOwnEntriesAside } from './entries.ts'
import {
  type Examination,
  type Remedy,
  REPAIRED,
  repairedKeeping,
  unrepaired,
} from './examination.ts'
import { heal } from './healing.ts'

/**
 * Returns false if the object's data cannot be compared now. `obstacle` forbids a repair.
 * `afterBlackout`: a file's mtime is compared too, because bricks defer storing it. Without a majority
 * the first brick decides, because every brick has a state that a client has requested.
 */
export async function checkAttributes(
  exam: Examination,
  inode: Inode,
  {
    afterBlackout = false,
    obstacle,
  }: { afterBlackout?: boolean; obstacle?: string | undefined } = {},
): Promise<boolean> {
  const { set, redundancy } = exam
  const found = await exam.settled(inode, 'object', async ({ ctx, replies, outdated }) => {
    if (outdated !== NO_CHILDREN) return { outdated }
    const replyOf = (index: number): LookupReply => replies[index] as LookupReply
    const [common = NO_CHILDREN] = groupBy(set.all, index => keyOf(replyOf(index)))
    const dated = afterBlackout ? common & redundancy.dataBricks : NO_CHILDREN
    const equal = without(
      common,
      withOtherMtime(dated, index => replyOf(index).stat),
    )
    const others = without(set.all, equal)
    if (others === NO_CHILDREN) return undefined
    const decided = afterBlackout || size(equal) >= redundancy.majority
    const blames = decided && exam.repair && obstacle === undefined
    const failed = blames ? await redundancy.blame(ctx, inode, 'metadata', others) : undefined
    const cause = difference(replyOf(first(equal)), replyOf(first(others)))
    return { others, decided, failed, cause }
  })
  if (found === undefined || typeof found === 'string') return found === undefined
  if ('outdated' in found) return checkOutdated(exam, inode, found.outdated as ChildMask)
  const { others, decided, failed, cause } = found
  const repair = async (): Promise<Remedy> =>
    failed === undefined ? heal(exam, inode.gfid, 'metadata') : unrepaired(errnoText(failed.errno))
  const path = await exam.pathOf(inode.gfid)
  const draft = { kind: 'attributes', path, bricks: decided ? others : set.all, cause } as const
  await exam.found(draft, decided ? (obstacle ?? repair) : 'no majority of the bricks agrees')
  return true
}

async function checkOutdated(exam: Examination, inode: Inode, bricks: ChildMask): Promise<boolean> {
  const path = await exam.pathOf(inode.gfid)
  const cause = 'its version or size differs, but no heal is pending'
  const rebuild = async (): Promise<Remedy> => {
    const kept = inode.isDirectory
      ? await setOwnEntriesAside(exam, inode, bricks)
      : await exam.sendAll(bricks, 'copyAside', { gfid: gfidText(inode.gfid) })
    if (typeof kept === 'string') return unrepaired('it has changed meanwhile')
    const healed = await heal(exam, inode.gfid)
    return healed === REPAIRED ? repairedKeeping(kept) : healed
  }
  const remedy = bricks === exam.set.all ? 'too few fragments belong together' : rebuild
  return (
    (await exam.found({ kind: 'outdated', path, bricks, cause }, remedy)).outcome === 'repaired'
  )
}

/** Disperse's own xattrs are judged by `Redundancy.standing`. */
function xattrsOf(reply: LookupReply): Map<string, Buffer> {
  return new Map(
    [...sharedXattrs(reply)].filter(
      ([name]) => isComparedXattr(name) && !name.startsWith('trusted.ec.'),
    ),
  )
}

function keyOf(reply: LookupReply): string {
  const { mode, uid, gid } = reply.stat
  const xattrs = [...xattrsOf(reply)].map(([name, value]) => `${name}\0${value.toString('hex')}`)
  return JSON.stringify([mode, uid, gid, xattrs.sort()])
}

function difference(right: LookupReply, wrong: LookupReply): string {
  if (keyOf(right) === keyOf(wrong)) return 'the mtime differs'
  const owner = ({ stat }: LookupReply): string => `${stat.uid}:${stat.gid}`
  const mode = ({ stat }: LookupReply): string => stat.mode.toString(8).slice(-4)
  if (owner(right) !== owner(wrong))
    return `the owner is ${owner(wrong)}, and elsewhere ${owner(right)}`
  if (mode(right) !== mode(wrong)) return `the mode is ${mode(wrong)}, and elsewhere ${mode(right)}`
  const { remove, set } = xattrChange(xattrsOf(wrong), xattrsOf(right))
  const [name] = [...remove, ...set.keys()]
  return name === undefined ? 'the file type differs' : `the xattr ${name} differs`
}
