/**
 * Replicate's rules for batches (shared/heal/whole-files.ts). A file qualifies if all its replicas
 * are current, clean and alike, so that there is nothing to decide.
 */

import { BATCH_FILE_BYTES_MAX, Dict, type WholeFile, Xattrop } from '@ashlar/core'
import {
  accusersOf,
  ChangeKind,
  type ChildMask,
  encodeCounters,
  first,
  has,
  indices,
  judgeReplicas,
  NO_CHILDREN,
  only,
  size,
  without,
} from '@ashlar/formats'
import { sharedXattrs } from '../../shared/heal/attributes.ts'
import {
  type Copies,
  type CopyRules,
  offersBatches,
  type WholeCopy,
} from '../../shared/heal/whole-files.ts'
import type { ReplicaSet } from '../replica-set.ts'
import type { HealJob } from './job.ts'
import { attributesDiffer, requestXattrs } from './metadata.ts'
import type { EntrySource } from './name-plan.ts'
import { logsOf, marked, type Replica, type Replicas, statOf } from './replicas.ts'

const EMPTY = Buffer.alloc(0)

/** Undefined if the entry heal must do without batches. */
export function copyRules({ set, isPartial }: HealJob, at: EntrySource): CopyRules | undefined {
  const { sinks } = at
  const holders = without(set.all, sinks)
  const dataHolders = holders & set.dataBricks
  if (isPartial || at.source < 0 || dataHolders === NO_CHILDREN || !offersBatches(set))
    return undefined
  // The sinks' changelogs are not read. One of several may be the only brick that blames the holders.
  if (size(sinks) > 1 && set.hasQuorum(sinks)) return undefined
  const source = first(dataHolders)
  const needsContent = (sinks & set.dataBricks) !== NO_CHILDREN
  return {
    readers: needsContent ? only(source) : NO_CHILDREN,
    sizeMax: needsContent ? BATCH_FILE_BYTES_MAX : Number.MAX_SAFE_INTEGER,
    xdata: set.requestChangelog(requestXattrs()),
    op: Xattrop.ADD_ARRAY,
    plan: copies => planCopy(set, copies, source, sinks),
  }
}

function planCopy(
  set: ReplicaSet,
  copies: Copies,
  source: number,
  sinks: ChildMask,
): WholeCopy | undefined {
  const replicas = copies.map(
    file => file && { stat: file.stat, xdata: file.xattrs, log: set.changelog(file.xattrs) },
  )
  if (!holdersAgree(set, replicas, source, sinks)) return undefined
  const { stat, content } = copies[source] as WholeFile
  const xattrs = new Dict()
  for (const [name, value] of sharedXattrs(replicas[source] as Replica))
    xattrs.setBytes(name, value)
  return {
    forSink: index => ({ stat, xattrs, content: has(set.dataBricks, index) ? content : EMPTY }),
    countersFor: index => withoutBlame(set, replicas[index] as Replica, sinks),
  }
}

function holdersAgree(
  set: ReplicaSet,
  replicas: Replicas,
  source: number,
  sinks: ChildMask,
): boolean {
  const holders = without(set.all, sinks)
  const logs = logsOf(replicas)
  const isSettled = (kind: ChangeKind): boolean => {
    // A holder that does not blame the sinks as the others do may have been filled from one of them.
    const accusers = accusersOf(kind, logs, sinks)
    return (
      judgeReplicas(set, kind, logs).current === holders &&
      (accusers === NO_CHILDREN || accusers === holders) &&
      logs.every(log => log === undefined || (log.dirty[kind] === 0 && log.torn !== true))
    )
  }
  const { size: bytes } = statOf(replicas, source)
  return (
    isSettled(ChangeKind.DATA) &&
    isSettled(ChangeKind.METADATA) &&
    marked(replicas) === NO_CHILDREN &&
    !attributesDiffer(replicas, holders) &&
    indices(holders & set.dataBricks).every(index => statOf(replicas, index).size === bytes)
  )
}

/** The counters that cancel the replica's blame of the sinks. Undefined if it has none. */
function withoutBlame(set: ReplicaSet, { log }: Replica, sinks: ChildMask): Dict | undefined {
  const counters = new Dict()
  for (const index of indices(sinks)) {
    const [data = 0, metadata = 0] = log.pending[index] ?? []
    if (data !== 0 || metadata !== 0)
      counters.setBytes(set.pendingKeys[index] as string, encodeCounters([-data, -metadata, 0]))
  }
  return counters.size === 0 ? undefined : counters
}
