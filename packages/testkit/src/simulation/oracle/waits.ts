/**
 * Judges how long the system calls on a mount wait. A call may wait long only for another owner's lock, or for a brick
 * that its own objects need. A signal ends a wait for a lock, and SIGKILL also ends one for a brick that is down.
 */

import type { Wait } from '../../kernel/process.ts'
import { idOf } from './claims.ts'
import {
  type Call,
  callText,
  type Disturbance,
  type Finding,
  type History,
  type ProgramCall,
} from './history.ts'
import { KnownFault } from './known-faults.ts'
import { mayMeetGrace } from './locks.ts'

/** A brick that stops this soon after a change can miss its post-op. */
const POST_OP_MS = 3000
/** The longest needless wait if no brick is silent, so that no ping timeout applies. */
const PROMPT_MS = 15_000
const NEVER = Number.POSITIVE_INFINITY
const CAUSES: Readonly<Record<Wait['cause'], string>> = {
  reply: 'a reply',
  slot: 'a background slot',
  directory: "a directory's lock",
  file: "the file's lock",
  page: 'a page',
}

export function judgeWaits(history: History): Finding[] {
  return history.programCalls.flatMap(each =>
    each.call.waits.flatMap(wait => judgeWait(history, each, wait) ?? []),
  )
}

function judgeWait(history: History, each: ProgramCall, wait: Wait): Finding | undefined {
  const { client, steps, call } = each
  const { from, to } = wait
  const finding = (guarantee: Finding['guarantee'], reason: string, known?: string): Finding => ({
    guarantee,
    text: `${client} ${each.text} waits for ${CAUSES[wait.cause]} from ${from.toFixed(1)} to ${to.toFixed(1)}${reason} [${steps.slice(-1).map(callText).join()}]`,
    at: to,
    subjects: objectsOf(each),
    known,
  })
  if (to === NEVER) return history.deaths.has(client) ? undefined : finding('hang', ', and hangs')
  if (to - from <= PROMPT_MS) return undefined
  const outages = history.during(client, from, to, 'outage', 'old-graph')
  const limitMs =
    outages.length > 0 && outages.every(isAbsence) ? PROMPT_MS : history.waitLimit(client, from, to)
  if (to - from <= limitMs) return undefined
  const isSwitching = history.during(client, from, to, 'switch', 'handover').length > 0
  const isLock = steps.some(step => step.lock?.waits === true || mayMeetGrace(history, step))
  const { signalledAt = NEVER, killedAt = NEVER } = call
  const isStuck = to - (isLock ? signalledAt : killedAt) > limitMs && outages.every(isAbsence)
  if (isStuck && !(isLock && steps.every(step => step.lock?.waits !== true))) {
    const known = isSwitching
      ? KnownFault.WAITING_SWITCH
      : waitsForAnother(history, each, wait)
        ? KnownFault.UNKILLABLE
        : undefined
    return finding('needless-wait', ', long after a signal', outages.length > 0 ? known : undefined)
  }
  if (isLock || outages.some(outage => mayNeed(history, each, outage, to))) return undefined
  const known = isSwitching ? KnownFault.WAITING_SWITCH : spreadOf(history, each, wait)
  return finding(
    'needless-wait',
    ', but needs no absent brick',
    outages.length > 0 ? known : undefined,
  )
}

/** The bricks are down, and their clients know it. Any call can run into a brick that is silent or hangs. */
function isAbsence({ hasOnlyStops }: Disturbance): boolean {
  return hasOnlyStops?.() === true
}

/** A brick that is down has the only current replica of an object only if a call has changed that since the last heal. */
function mayNeed(history: History, each: ProgramCall, outage: Disturbance, until: number): boolean {
  const objects = objectsOf(each)
  const isMigrating = history.during(each.client, outage.from, until, 'migration').length > 0
  if (isMigrating) return true
  if (objects.every(id => outage.spares?.(id) === true)) return false
  if (!isAbsence(outage)) return true
  const faultyFrom = Math.min(
    ...history.during('', outage.from, outage.from, 'fault').map(({ from }) => from),
  )
  const isChange = (call: Call): boolean =>
    call.writes.size > 0 &&
    call.started < until &&
    call.ended > faultyFrom - POST_OP_MS &&
    !each.steps.includes(call)
  return history.calls.some(call => isChange(call) && objects.some(id => call.text.includes(id)))
}

/** The known fault by which another call's wait has spread to this one. */
function spreadOf(history: History, each: ProgramCall, wait: Wait): string | undefined {
  if (othersDuring(history, each, wait).length === 0 && wait.cause !== 'slot') return undefined
  if (wait.cause === 'directory') return KnownFault.LOCKED_DIRECTORY
  const isForSlot = ({ call }: ProgramCall): boolean =>
    call.waits.some(({ cause, from, to }) => cause === 'slot' && from < wait.to && to > wait.from)
  const lacksSlot =
    wait.cause === 'slot' ||
    (wait.cause === 'page' && othersDuring(history, each, wait).some(isForSlot))
  return lacksSlot ? KnownFault.FULL_SLOTS : undefined
}

/** The process is exiting, or waits behind a lock of the kernel or a write of another process. */
function waitsForAnother(history: History, each: ProgramCall, wait: Wait): boolean {
  const { client, steps, call } = each
  if (wait.cause !== 'reply' || !call.process.isKilled) return true
  const objects = objectsOf(each)
  const isListing = steps.some(({ fop }) => fop === 'readdirp')
  return history.calls.some(
    other =>
      other.client === client &&
      other.buffered &&
      other.owner !== steps[0]?.owner &&
      other.started < wait.to &&
      (isListing || objects.includes(other.gfid ?? '')),
  )
}

/** The mount's other calls that have waited at the same time. */
function othersDuring(history: History, each: ProgramCall, wait: Wait): ProgramCall[] {
  return history.programCalls.filter(
    other =>
      other !== each &&
      other.client === each.client &&
      other.call.waits.some(({ from, to }) => from < wait.to && to > wait.from),
  )
}

/** The files and directories that the call has used. */
function objectsOf({ steps, call }: ProgramCall): string[] {
  const named = steps.flatMap(({ text }) => text.match(/\b[0-9a-f]{8}\b/g) ?? [])
  return [...new Set([...named, ...[...call.pinned].map(({ stat }) => idOf(stat.gfid))])]
}
