/**
 * Judges how long the system calls on a mount wait. A call may wait long only for another owner's lock, or for a brick
 * that its own objects need. A signal ends a wait for a lock, and SIGKILL also ends one for a brick that is down.
 * docs/failover.md lists the exceptions, which the kernel imposes.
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
import { mayMeetGrace } from './locks.ts'

/** A brick that stops this soon after a change can miss its post-op. */
const POST_OP_MS = 3000
/** The longest needless wait if no brick is silent, so that no ping timeout applies. */
const PROMPT_MS = 15_000
/** A call that no longer waits for its brick has failed by then. */
const OVERDUE_MS = 5000
/** Two waits that overlap for less are unrelated. */
const SHARED_MS = 1000
const NEVER = Number.POSITIVE_INFINITY
const KERNEL_LOCKS: readonly Wait['cause'][] = ['directory', 'file', 'page', 'lookup']
const ENTRY_CHANGE = /^(link|unlink|rmdir|rename) /
const CAUSES: Readonly<Record<Wait['cause'], string>> = {
  reply: 'a reply',
  slot: 'a background slot',
  directory: "a directory's lock",
  file: "the file's lock",
  page: 'a page',
  lookup: "another call's lookup",
}

export function judgeWaits(history: History): Finding[] {
  return history.programCalls.flatMap(each =>
    each.call.waits.flatMap(wait => judgeWait(history, each, wait) ?? []),
  )
}

function judgeWait(history: History, each: ProgramCall, wait: Wait): Finding | undefined {
  const { client, steps, call } = each
  const { from, to } = wait
  const finding = (guarantee: Finding['guarantee'], reason: string): Finding => ({
    guarantee,
    text: `${client} ${each.text} waits for ${CAUSES[wait.cause]} from ${from.toFixed(1)} to ${to.toFixed(1)}${reason} [${steps.slice(-1).map(callText).join()}]`,
    at: to,
    subjects: objectsOf(each),
  })
  if (to === NEVER) return history.deaths.has(client) ? undefined : finding('hang', ', and hangs')
  const isLock = steps.some(step => step.lock?.waits === true || mayMeetGrace(history, step))
  if (!isLock && outlastsAbsenceLimit(history, client, wait))
    return finding('needless-wait', ', after absent-brick-timeout')
  if (to - from <= PROMPT_MS) return undefined
  const outages = history.during(client, from, to, 'outage', 'old-graph')
  const limitMs =
    outages.length > 0 && outages.every(isAbsence) ? PROMPT_MS : history.waitLimit(client, from, to)
  if (to - from <= limitMs) return undefined
  const { signalledAt = NEVER, killedAt = NEVER } = call
  const isStuck = to - (isLock ? signalledAt : killedAt) > limitMs && outages.every(isAbsence)
  // The kernel's locks ignore signals, and it drops those for a process that is exiting.
  const isDeaf =
    outages.length > 0 && (KERNEL_LOCKS.includes(wait.cause) || (!isLock && !call.process.isKilled))
  if (isStuck && !isDeaf && !(isLock && steps.every(step => step.lock?.waits !== true)))
    return finding('needless-wait', ', long after a signal')
  const needsBrick = (which: ProgramCall): boolean =>
    outages.some(outage => to - outage.to <= limitMs && mayNeed(history, which, outage, to))
  if (isLock || needsBrick(each)) return undefined
  const others = othersDuring(history, each, wait)
  // The kernel locks a file for the whole of the setxattr that migrates it.
  const awaitsHolders = (step: Call): boolean =>
    step.fop === 'setxattr' && mayMeetGrace(history, step)
  if (KERNEL_LOCKS.includes(wait.cause) && others.some(other => other.steps.some(awaitsHolders)))
    return undefined
  // The kernel locks the directory for the whole of a change of its entries.
  const changes = others.filter(other => ENTRY_CHANGE.test(other.text))
  if (wait.cause === 'directory' && changes.some(needsBrick)) return undefined
  return finding('needless-wait', ', but needs no absent brick')
}

/** Only a new process of the mount begins to count that time again. */
function outlastsAbsenceLimit(history: History, client: string, { from, to }: Wait): boolean {
  if (to - from <= OVERDUE_MS) return false
  const outages = history.during(client, from, to, 'outage', 'old-graph')
  const last = outages.at(-1)
  if (last === undefined || !outages.every(isAbsence)) return false
  if (history.during(client, last.from, to, 'handover', 'migration').length > 0) return false
  return Math.min(to, last.to) - Math.max(from, last.from + history.absenceMs) > OVERDUE_MS
}

/** The bricks are down, and their clients know it. Any call can run into a brick that is silent or hangs. */
function isAbsence({ hasOnlyStops }: Disturbance): boolean {
  return hasOnlyStops?.() === true
}

/** A brick that is down has the only current replica of an object only if a call has changed that since the last heal. */
function mayNeed(history: History, each: ProgramCall, outage: Disturbance, until: number): boolean {
  const objects = [each, ...sameLookups(history, each)].flatMap(objectsOf)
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
  // A change of any file's data can change the directory of the blocks.
  const usesBlocks = history.isSharded && each.steps.some(changesData)
  const concerns = (call: Call): boolean =>
    (usesBlocks && changesData(call)) || objects.some(id => call.text.includes(id))
  return history.calls.some(call => isChange(call) && concerns(call))
}

function changesData({ fop }: Call): boolean {
  return ['writev', 'truncate', 'ftruncate', 'fallocate', 'zerofill'].includes(fop)
}

/** A lookup that SIGKILL has ended shows no file. The other calls that have looked that entry up do. */
function sameLookups(history: History, { steps, call }: ProgramCall): ProgramCall[] {
  const last = steps.at(-1)
  if (last?.fop !== 'lookup' || last.errno === 0 || !call.process.isKilled) return []
  return history.programCalls.filter(other =>
    other.steps.some(({ fop, text }) => fop === 'lookup' && text === last.text),
  )
}

/** The mount's other calls that have waited at the same time, but not for a directory. */
function othersDuring(history: History, each: ProgramCall, wait: Wait): ProgramCall[] {
  return history.programCalls.filter(
    other =>
      other !== each &&
      other.client === each.client &&
      other.call.waits.some(
        ({ cause, from, to }) =>
          cause !== 'directory' && Math.min(to, wait.to) - Math.max(from, wait.from) > SHARED_MS,
      ),
  )
}

/** The files and directories that the call has used. */
function objectsOf({ steps, call }: ProgramCall): string[] {
  const named = steps.flatMap(({ text }) => text.match(/\b[0-9a-f]{8}\b/g) ?? [])
  return [...new Set([...named, ...[...call.pinned].map(({ stat }) => idOf(stat.gfid))])]
}
