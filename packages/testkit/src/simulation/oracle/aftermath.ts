/** Assigns findings to the open faults of known-faults.ts that an earlier call has set off. */

import { ROOT } from './claims.ts'
import { type Call, type Finding, type History, UNANSWERED } from './history.ts'
import { KnownFault } from './known-faults.ts'
import { DURABLE_AFTER_MS } from './registers.ts'

const CREATIONS = new Set(['create', 'mkdir', 'symlink'])
const ENTRY_CHANGES = new Set([...CREATIONS, 'link', 'rename', 'rmdir'])
const ATTRIBUTE_CHANGES = new Set(['setattr', 'setxattr', 'removexattr'])

/** Returns the open fault that explains a finding, if there is one. */
export function aftermathOf(history: History, finding: Finding, sets: number): string | undefined {
  const earlier = history.calls.filter(call => call.started < finding.at && concerns(call, finding))
  const isLate = ({ fop, gfid, client, started, ended }: Call): boolean =>
    (ENTRY_CHANGES.has(fop) || (ATTRIBUTE_CHANGES.has(fop) && gfid === ROOT)) &&
    history.during(client, started, ended, 'old-graph').length > 0
  if (earlier.some(isLate)) return KnownFault.LATE_CLIENT
  if (isAdopted(history, finding)) return KnownFault.HALF_CREATED
  const mayBeUndone = ({ fop, started }: Call): boolean =>
    (fop === 'unlink' || fop === 'mkdir') &&
    history.powerFailures.some(at => at > started && at < started + DURABLE_AFTER_MS)
  if (sets > 1 && finding.guarantee === 'entries' && earlier.some(mayBeUndone))
    return KnownFault.RETURNED_FILE
  const isDegraded = history.disturbances.some(
    ({ kind, from, to }) => kind === 'fault' && from < finding.at && to > finding.at,
  )
  const isUnlinking = ({ fop, ended }: Call): boolean =>
    fop === 'unlink' && ended > finding.at - 1000
  const isRefused = finding.guarantee === 'availability' && finding.text.includes('ENOTCONN')
  const isOfFile = ({ gfid = '' }: Call): boolean => finding.subjects.includes(gfid)
  const isHalfGone = history.calls.some(
    call => call.started < finding.at && isOfFile(call) && isUnlinking(call),
  )
  if (isDegraded && isRefused && isHalfGone) return KnownFault.HALF_DELETED
  const isTorn = earlier.some(({ fop, errno }) => fop === 'rename' && errno === UNANSWERED)
  return finding.guarantee === 'availability' && isDegraded && isTorn
    ? KnownFault.TORN_RENAME
    : undefined
}

/** The finding names the call's object, an entry that the call has changed, or one in its directory. */
function concerns({ gfid, writes }: Call, { subjects }: Finding): boolean {
  return subjects.some(subject => writes.has(subject) || subject.split('/')[0] === gfid)
}

/** After a power failure, the finding names an object that no call has created under that gfid. */
function isAdopted({ calls, powerFailures }: History, { subjects, at }: Finding): boolean {
  const created = new Set(calls.filter(({ fop }) => CREATIONS.has(fop)).map(({ gfid }) => gfid))
  const isUnknown = (subject: string): boolean => {
    const [id = ''] = subject.split('/')
    return id !== ROOT && !created.has(id) && calls.some(({ text }) => text.includes(`= ${id}`))
  }
  return powerFailures.some(each => each < at) && subjects.some(isUnknown)
}
