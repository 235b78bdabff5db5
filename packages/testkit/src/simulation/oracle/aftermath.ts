/**
 * Assigns findings to the open faults of known-faults.ts. Each rule needs the call that sets its fault off, on
 * the object that the finding is about. No rule takes wrong data, a lost file, a second lock holder or a hang.
 */

import { Errno } from '@ashlar/core'
import type { Plan } from '../plan.ts'
import { type Call, DURABLE_AFTER_MS, type Finding, type History, UNANSWERED } from './history.ts'
import { CACHE_MS } from './index.ts'
import { KnownFault } from './known-faults.ts'
import { Registers } from './registers.ts'

/** An idle client has released a file's eager lock by then. */
const EAGER_LOCK_MS = 3000

/** Returns the open fault that explains what the heals have left, if there is one. */
export function causeOfDifference(
  history: History,
  difference: string,
  { arbiter }: Plan,
): string | undefined {
  const gfid = /([\da-f]{8})(?: is in the heal index|\))$/.exec(difference)?.[1]
  const isBlame = / is in the heal index| has trusted\.afr\./.test(difference)
  return arbiter && isBlame && isLostTwice(history, gfid) ? KnownFault.LONE_ARBITER : undefined
}

/** Two power failures have come close to the file's creation, a client that used it has died, and no call has ever synced it. */
function isLostTwice({ calls, deaths, powerFailures }: History, gfid: string | undefined): boolean {
  const onFile = calls.filter(call => gfid !== undefined && call.gfid === gfid)
  const created = onFile.find(({ fop }) => fop === 'create')?.started ?? Number.NaN
  const isSync = ({ fop, buffered, errno }: Call): boolean =>
    errno === 0 && (fop === 'fsync' || (fop === 'writev' && !buffered))
  const near = powerFailures.filter(at => Math.abs(at - created) < DURABLE_AFTER_MS)
  return (
    near.length > 1 &&
    near.some(at => at > created) &&
    onFile.some(({ client }) => deaths.has(client)) &&
    !onFile.some(isSync)
  )
}

/** A finding about a reply, with the calls before it. */
interface Case {
  readonly history: History
  readonly plan: Plan
  readonly finding: Finding
  readonly call: Call
  readonly earlier: readonly Call[]
  /** The start of the faults that were not healed yet when the call ran. Undefined if there were none. */
  readonly faultyFrom: number | undefined
  /** The entry of which the reply is wrong. */
  readonly entry: string | undefined
}

/** Returns the open fault that explains a finding, if there is one. */
export function aftermathOf(history: History, finding: Finding, plan: Plan): string | undefined {
  const { call, reason = '' } = finding
  if (call === undefined || call.errno === UNANSWERED) return undefined
  const faults = history.during(call.client, call.since - CACHE_MS, call.ended, 'fault', 'outage')
  const each: Case = {
    ...{ history, plan, finding, call },
    earlier: history.calls.filter(({ started }) => started < call.ended),
    faultyFrom: faults.length === 0 ? undefined : Math.min(...faults.map(({ from }) => from)),
    entry: /^([\da-f]{8}\/\S+) is /.exec(reason)?.[1],
  }
  return RULES.find(([guarantee, , rule]) => guarantee === finding.guarantee && rule(each))?.[1]
}

const RULES: readonly (readonly [Finding['guarantee'], string, (each: Case) => boolean])[] = [
  ['entries', KnownFault.RETURNED_FILE, followsUndoneEntry],
  ['entries', KnownFault.REPLACED_DIRECTORY, followsFailedReplacement],
  ['availability', KnownFault.TORN_RENAME, followsTornRename],
  ['availability', KnownFault.LONE_ARBITER, meetsLoneArbiter],
]

/** The last write of a rename is its target. */
function targetOf({ writes }: Call): string {
  return [...writes.keys()].at(-1) as string
}

/** A power failure has come before a change of this very entry was durable. */
function followsUndoneEntry({ history, plan, finding, earlier, entry = '' }: Case): boolean {
  // The first write of a rename is its source.
  const hasReturned = ({ fop, gfid, writes }: Call): boolean =>
    fop === 'rename' &&
    [...writes.keys()][0] === entry &&
    (finding.text.endsWith(`not ${gfid}`) || finding.text.endsWith('is listed twice'))
  const undone = new Set(new Registers(history, true).undoneCalls(finding.at))
  const mayBeUndone = (call: Call): boolean =>
    call.writes.has(entry) && (call.fop === 'mkdir' || hasReturned(call)) && undone.has(call)
  const last = earlier.findLast(
    call => call !== finding.call && call.errno === 0 && call.writes.has(entry),
  )
  const hidesDurableFile = last?.fop === 'create' && !undone.has(last)
  return plan.sets > 1 && !hidesDurableFile && earlier.some(mayBeUndone)
}

/** The entry's last change is a failed rename of one directory over another. */
function followsFailedReplacement({ plan, finding, earlier, entry = '' }: Case): boolean {
  const changes = earlier.filter(call => call !== finding.call && call.writes.has(entry))
  const isDirectory = (id: string | undefined): boolean =>
    earlier.some(({ fop, gfid }) => fop === 'mkdir' && gfid === id)
  const last = changes.findLast(({ errno }) => errno === 0)
  const hasLostTarget = (call: Call): boolean =>
    call.fop === 'rename' &&
    call.errno !== 0 &&
    call.ended > (last?.started ?? 0) &&
    targetOf(call) === entry &&
    isDirectory(call.gfid)
  return (
    plan.sets > 1 &&
    finding.text.endsWith('not -') &&
    isDirectory(last?.writes.get(entry)) &&
    changes.some(hasLostTarget)
  )
}

function meetsLoneArbiter({ history, plan, call }: Case): boolean {
  return plan.arbiter && call.errno === Errno.EIO && isLostTwice(history, call.gfid)
}

/** A client has died in a rename of the call's name or object, during these faults or just before them. */
function followsTornRename({ history, plan, finding, call, earlier, faultyFrom }: Case): boolean {
  if (plan.setSize === 1 || plan.disperse !== undefined || faultyFrom === undefined) return false
  const isTornRename = ({ fop, errno, client, gfid, writes }: Call): boolean =>
    fop === 'rename' &&
    errno === UNANSWERED &&
    (history.deaths.get(client) ?? 0) > faultyFrom - EAGER_LOCK_MS &&
    (gfid === call.gfid || finding.subjects.some(subject => writes.has(subject)))
  const endsWithFaults = history.isDisturbed({ ...call, started: call.ended - history.waitMsMax })
  return endsWithFaults && earlier.some(isTornRename)
}
