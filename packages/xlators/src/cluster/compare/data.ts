/** Compares the data of one file on the bricks of a set, and decides which bricks are wrong. */

import { gfidText, type Inode } from '@ashlar/core'
import {
  type ChildMask,
  indices,
  NO_CHILDREN,
  size,
  type Verification,
  where,
  WINDOW_BYTES,
  type WindowDigest,
  without,
} from '@ashlar/formats'
import {
  type Examination,
  REPAIRED,
  type Remedy,
  repairedKeeping,
  type Unsettled,
  unrepaired,
} from './examination.ts'
import { blameAndHeal } from './healing.ts'

type Verifications = readonly (Verification | undefined)[]

interface Decision {
  readonly wrong: ChildMask
  readonly by: 'signature' | 'majority'
}

/**
 * Returns the members whose data differs from that of the others, a window at a time. A window that
 * differs is compared again under the lock, because a write may have been under way. With `locks`
 * false it is not, for a file that a brick lacks and whose lock therefore shows nothing.
 */
export async function compareData(
  exam: Examination,
  inode: Inode,
  members: ChildMask,
  locks = true,
): Promise<ChildMask | 'undecided' | Unsettled> {
  const { redundancy } = exam
  const file = { gfid: gfidText(inode.gfid), fold: redundancy.coded }
  let agreeing = members
  for (let offset = 0; size(agreeing) > redundancy.sources;) {
    let windows: (WindowDigest | undefined)[] = []
    const read = async (evict: boolean): Promise<void> => {
      const digests = await exam.sendAll(agreeing, 'digest', { ...file, offset, evict })
      windows = digests.map(digest => digest ?? undefined)
    }
    await read(false)
    let outliers: ChildMask | Unsettled | undefined = redundancy.outliers(windows, agreeing)
    if (outliers !== NO_CHILDREN && locks) {
      outliers = await exam.settled(inode, 'object', async ({ replies, outdated }) => {
        if (outdated !== NO_CHILDREN) return 'pending'
        await read(true)
        return redundancy.outliers(windows, agreeing, replies)
      })
    }
    if (typeof outliers !== 'number') return outliers ?? 'undecided'
    agreeing = without(agreeing, outliers)
    const left = indices(agreeing).map(index => windows[index] as WindowDigest)
    const end = Math.max(...left.map(window => window.size))
    const next = Math.min(...left.map(window => window.next))
    exam.bytes += Math.max(0, Math.min(WINDOW_BYTES, end - offset)) * redundancy.sources
    if (next >= end) break
    offset = Math.max(offset + WINDOW_BYTES, next - (next % WINDOW_BYTES))
  }
  return without(members, agreeing)
}

/** `listed`: the bricks whose scrub has put the file into quarantine. */
export async function checkData(exam: Examination, inode: Inode, listed: ChildMask): Promise<void> {
  const { dataBricks, sources } = exam.redundancy
  const gfid = gfidText(inode.gfid)
  const differing = await compareData(exam, inode, dataBricks)
  if (differing === 'pending' || differing === 'absent') return
  if (differing === NO_CHILDREN && listed === NO_CHILDREN) return
  const sums = await exam.sendAll(dataBricks, 'verify', { gfid })
  const failing = where(sums.length, index => sums[index]?.verdict === 'bad')
  // A read error has passed, and the verification has freed the file.
  if (differing === NO_CHILDREN && indices(dataBricks).every(n => sums[n]?.verdict === 'good'))
    return
  // Independent disks do not rot alike, so equal data means that a foreign signature is stale.
  const convicted = failing & where(sums.length, index => sums[index]?.foreign !== true)
  if (differing === NO_CHILDREN && convicted === NO_CHILDREN && size(dataBricks) > sources) {
    if (exam.repair) await exam.sendAll(listed, 'release', { gfid, repaired: false })
    return
  }
  let decision: Decision | undefined
  const rest = without(dataBricks, failing)
  // A heal has filled the other bricks from the damaged one, and they have signed the result.
  const spread =
    differing === NO_CHILDREN && indices(convicted).some(index => sums[index]?.hash !== undefined)
  if (failing !== NO_CHILDREN && !spread && isVerified(exam, sums, failing, rest)) {
    const others = await compareData(exam, inode, rest)
    if (others === 'pending' || others === 'absent') return
    if (others === NO_CHILDREN) decision = { wrong: failing, by: 'signature' }
  }
  const outvoted = typeof differing === 'number' ? differing : NO_CHILDREN
  if (outvoted !== NO_CHILDREN && without(convicted, outvoted) === NO_CHILDREN)
    decision ??= { wrong: outvoted, by: 'majority' }
  await reportData(exam, inode, { decision, failing: failing | listed, listed })
}

/**
 * Whether `rest` has the data that `failing` has lost. A replica's own signature does not prove that:
 * it may be older, or a copy of the damage.
 */
function isVerified(
  { redundancy, set }: Examination,
  sums: Verifications,
  failing: ChildMask,
  rest: ChildMask,
): boolean {
  const good = size(rest & where(set.count, index => sums[index]?.verdict === 'good'))
  if (redundancy.coded) return good >= redundancy.sources || size(rest) > redundancy.sources
  const hashes = new Set(indices(rest).map(index => sums[index]?.hash))
  const restorable = indices(failing).every(index => hashes.has(sums[index]?.signed))
  return restorable || good * 2 > size(redundancy.dataBricks)
}

async function reportData(
  exam: Examination,
  inode: Inode,
  {
    decision,
    failing,
    listed,
  }: { decision: Decision | undefined; failing: ChildMask; listed: ChildMask },
): Promise<void> {
  const { dataBricks } = exam.redundancy
  const gfid = gfidText(inode.gfid)
  const bricks = decision?.wrong ?? (failing === NO_CHILDREN ? dataBricks : failing)
  const cause =
    (bricks & failing) === NO_CHILDREN
      ? 'the data differs between the bricks'
      : 'the data does not match its signature'
  const draft = { kind: 'data', path: await exam.pathOf(inode.gfid), bricks, cause } as const
  const undecided = 'no signature and no majority shows which data is right'
  const result = await exam.found(
    draft,
    decision ? () => repair(exam, inode, decision, failing) : undecided,
  )
  if (result.outcome === 'repaired') await exam.sendAll(bricks, 'release', { gfid, repaired: true })
  // A heal that is still running is not a failure.
  else if (exam.repair && (await exam.inspect(inode)) !== 'pending')
    await exam.sendAll(listed, 'unrepaired', { gfid, reason: result.note ?? undecided })
}

async function repair(
  exam: Examination,
  inode: Inode,
  { wrong, by }: Decision,
  failing: ChildMask,
): Promise<Remedy> {
  const { dataBricks } = exam.redundancy
  const keeps = by === 'majority' ? wrong : NO_CHILDREN
  const gfid = gfidText(inode.gfid)
  const kept = await exam.sendAll(keeps, 'copyAside', { gfid })
  const healed = await blameAndHeal(exam, inode, 'data', wrong)
  if (healed !== REPAIRED) return healed
  const left = await compareData(exam, inode, dataBricks)
  const differs = left === 'undecided' || (typeof left === 'number' && left !== NO_CHILDREN)
  if (!differs) return repairedKeeping(kept)
  const reason = 'the data still differs after the heal'
  const marks = wrong & failing & (left === 'undecided' ? dataBricks : left)
  await exam.sendAll(marks, 'unrepaired', { gfid, reason, differs })
  return unrepaired(reason)
}
