/** Assigns findings to the open faults of known-faults.ts that an earlier call has set off. */

import { type Call, type Finding, type History, UNANSWERED } from './history.ts'
import { KnownFault } from './known-faults.ts'

/** Returns the open fault that explains a finding, if there is one. */
export function aftermathOf(history: History, finding: Finding): string | undefined {
  const earlier = history.calls.filter(call => call.started < finding.at && concerns(call, finding))
  if (earlier.some(call => hasMissedSubvolume(history, call))) return KnownFault.LATE_CLIENT
  const isDegraded = history.disturbances.some(
    ({ kind, from, to }) => kind === 'fault' && from < finding.at && to > finding.at,
  )
  const isTorn = earlier.some(({ fop, errno }) => fop === 'rename' && errno === UNANSWERED)
  return finding.guarantee === 'availability' && isDegraded && isTorn
    ? KnownFault.TORN_RENAME
    : undefined
}

/** The finding names the call's object, an entry that the call has changed, or one in its directory. */
function concerns({ gfid, writes }: Call, { subjects }: Finding): boolean {
  return subjects.some(subject => writes.has(subject) || subject.split('/')[0] === gfid)
}

/** A client has removed or renamed a directory before it has learnt of an add-brick. */
function hasMissedSubvolume(history: History, call: Call): boolean {
  const { fop, client, started, ended, gfid } = call
  if (fop !== 'rmdir' && fop !== 'rename') return false
  const isDirectory = history.calls.some(each => each.fop === 'mkdir' && each.gfid === gfid)
  return isDirectory && history.during(client, started, ended, 'old-graph').length > 0
}
