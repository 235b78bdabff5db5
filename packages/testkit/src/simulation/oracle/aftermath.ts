/** Assigns findings to the open faults of known-faults.ts that an earlier call has set off. */

import type { Plan } from '../plan.ts'
import { type Call, type Finding, type History, UNANSWERED } from './history.ts'
import { CACHE_MS } from './index.ts'
import { KnownFault } from './known-faults.ts'
import { DURABLE_AFTER_MS, Registers } from './registers.ts'

/** A file's dirty mark is on the disk this long after an overwrite, also on a slow disk. */
const MARKED_AFTER_MS = 1000
/** An idle client has released a file's eager lock by then. */
const EAGER_LOCK_MS = 3000

/** Returns the open fault that explains what the heals have left, if there is one. */
export function causeOfDifference(
  history: History,
  difference: string,
  { arbiter, disperse }: Plan,
): string | undefined {
  if (hasLostItsTimes(history, difference)) return KnownFault.BLACKOUT
  if (disperse !== undefined) return undefined
  if (mayBeTorn(history, difference)) return KnownFault.BLACKOUT
  const gfid = /([\da-f]{8}) is in the heal index$/.exec(difference)?.[1]
  const isLostTwice = ({ started }: Call): boolean =>
    history.powerFailures.filter(at => at > started && at < started + DURABLE_AFTER_MS).length > 1
  const writes = history.calls.filter(call => call.fop === 'writev' && call.gfid === gfid)
  return arbiter && writes.some(isLostTwice) ? KnownFault.LONE_ARBITER : undefined
}

/** The file was created just before a power failure. */
function hasLostItsTimes({ calls, powerFailures }: History, difference: string): boolean {
  const isJustBefore = ({ started }: Call): boolean =>
    powerFailures.some(at => at > started && at < started + MARKED_AFTER_MS)
  return (
    difference.includes(' differs in mtime') &&
    calls.some(
      call => call.fop === 'create' && difference.includes(call.gfid ?? '?') && isJustBefore(call),
    )
  )
}

/** True if a difference of two replicas concerns a file that was being written when the power failed. */
function mayBeTorn(history: History, difference: string): boolean {
  if (!/differs in (data|mtime)/.test(difference)) return false
  const registers = new Registers(history, false)
  return history.powerFailures.some(
    at =>
      history.during('', at - MARKED_AFTER_MS, at, 'migration').length > 0 ||
      registers
        .dataChanges(at - MARKED_AFTER_MS, at)
        .some(({ gfid }) => gfid !== undefined && difference.includes(gfid)),
  )
}

/** Returns the open fault that explains a finding, if there is one. */
export function aftermathOf(
  history: History,
  finding: Finding,
  { sets, disperse, stripe }: Plan,
): string | undefined {
  const isDispersed = disperse !== undefined
  const earlier = history.calls.filter(call => call.started < finding.at && concerns(call, finding))
  if (followsStaleRemoval(history, finding)) return KnownFault.STALE_VICTIM
  // The first write of a rename is its source.
  const hasReturned = ({ fop, gfid, writes }: Call): boolean =>
    fop === 'rename' &&
    finding.subjects.includes([...writes.keys()][0] as string) &&
    (finding.text.endsWith(`not ${gfid}`) || finding.text.endsWith('is listed twice'))
  const mayBeUndone = (call: Call): boolean =>
    (call.fop === 'unlink' || call.fop === 'mkdir' || hasReturned(call)) &&
    history.powerFailures.some(at => at > call.started && at < call.started + DURABLE_AFTER_MS)
  if (sets > 1 && finding.guarantee === 'entries' && earlier.some(mayBeUndone))
    return KnownFault.RETURNED_FILE
  // The last write of a rename is its target.
  const hasLostTarget = ({ fop, gfid, errno, writes }: Call): boolean =>
    fop === 'rename' &&
    errno !== 0 &&
    finding.subjects.includes([...writes.keys()].at(-1) as string) &&
    history.calls.some(call => call.fop === 'mkdir' && call.gfid === gfid)
  const isAbsent = finding.guarantee === 'entries' && finding.text.endsWith('not -')
  if (sets > 1 && isAbsent && earlier.some(hasLostTarget)) return KnownFault.REPLACED_DIRECTORY
  const isDegraded = history.disturbances.some(
    ({ kind, from, to }) => kind === 'fault' && from < finding.at && to > finding.at,
  )
  if (isDispersed && finding.guarantee === 'availability' && followsRacingLink(history, finding))
    return KnownFault.RACING_LINK
  const isUnlinking = ({ fop, ended }: Call): boolean =>
    fop === 'unlink' && ended > finding.at - 1000
  const isRefused =
    finding.guarantee === 'availability' &&
    (isDispersed ? /: (ENOTCONN|EIO) / : /ENOTCONN/).test(finding.text)
  const isOfFile = ({ gfid = '' }: Call): boolean => finding.subjects.includes(gfid)
  const isHalfGone = history.calls.some(
    call => call.started < finding.at && isOfFile(call) && isUnlinking(call),
  )
  if (isDegraded && isRefused && isHalfGone) return KnownFault.HALF_DELETED
  const isUnlinked = ({ fop, started, ended }: Call): boolean =>
    fop === 'unlink' && started < finding.at && ended > finding.at
  const isEio = finding.guarantee === 'availability' && finding.text.includes(': EIO ')
  const namesOfFile = history.calls.flatMap(({ writes }) =>
    [...writes].flatMap(([entry, gfid]) => (finding.subjects.includes(gfid) ? entry : [])),
  )
  const losesName = (call: Call): boolean =>
    isUnlinked(call) && namesOfFile.some(entry => call.writes.has(entry))
  if (stripe !== undefined && isEio && history.calls.some(losesName))
    return KnownFault.HALF_DELETED_STRIPE
  const diedWithLock = ({ fop, client, ended }: Call): boolean =>
    fop === 'writev' &&
    (history.deaths.get(client) ?? finding.at) < Math.min(finding.at, ended + EAGER_LOCK_MS)
  const isUnreadable = finding.guarantee === 'availability' && / readv \w+: EIO /.test(finding.text)
  if (isDispersed && isDegraded && isUnreadable && earlier.some(diedWithLock))
    return KnownFault.UNDECIDED_STRIPE
  const isTorn = earlier.some(({ fop, errno }) => fop === 'rename' && errno === UNANSWERED)
  return finding.guarantee === 'availability' && isDegraded && isTorn
    ? KnownFault.TORN_RENAME
    : undefined
}

/** The finding falls into a fault that began before a heal could follow such a race. */
function followsRacingLink({ calls, disturbances }: History, { at }: Finding): boolean {
  const faults = disturbances.filter(
    ({ kind, from, to }) => kind === 'fault' && from < at && to > at,
  )
  const isRaced = (link: Call): boolean =>
    calls.some(
      ({ fop, gfid, started, ended }) =>
        fop === 'unlink' && gfid === link.gfid && started < link.ended && ended > link.started,
    )
  return calls.some(
    call =>
      call.fop === 'link' &&
      faults.some(({ from }) => call.started < from && call.ended > from - EAGER_LOCK_MS) &&
      isRaced(call),
  )
}

/** The finding's client has just removed a name that another client had just given to the file. */
function followsStaleRemoval(
  { calls }: History,
  { guarantee, text, at, subjects }: Finding,
): boolean {
  if (guarantee !== 'links') return false
  const before = (time: number): Call[] =>
    calls.filter(({ ended }) => ended < time && ended > time - CACHE_MS)
  return before(at).some(({ client, fop, writes, ended }) => {
    if (!text.startsWith(`${client} `) || (fop !== 'unlink' && fop !== 'rename')) return false
    const entry = [...writes.keys()].at(-1) as string
    return before(ended).some(
      other => other.client !== client && subjects.includes(other.writes.get(entry) ?? ''),
    )
  })
}

/** The finding names the call's object, an entry that the call has changed, or one in its directory. */
function concerns({ gfid, writes }: Call, { subjects }: Finding): boolean {
  return subjects.some(subject => writes.has(subject) || subject.split('/')[0] === gfid)
}
