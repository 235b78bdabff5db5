/**
 * Split-brain resolution by the administrator, for one file or for all files in a brick's index.
 * Source: heal/src/glfs-heal.c, xlators/cluster/afr/src/afr-self-heal-common.c.
 */

import {
  Errno,
  errnoText,
  failure,
  type Failure,
  type Gfid,
  gfidText,
  parseGfid,
} from '@ashlar/core'
import { ChangeKind } from '@ashlar/formats'
import { HEAL_CTX } from '../../shared/heal/context.ts'
import type { Resolution, Resolved, ResolveStage } from '../../shared/heal/healer.ts'
import { IndexKind, IndexView } from '../../shared/heal/index-view.ts'
import type { Direction } from '../direction.ts'
import type { ReplicaSet } from '../replica-set.ts'
import {
  type Replicas,
  directionOf,
  isAbsent,
  isReplica,
  lookupReplicas,
  missingReplica,
} from './replicas.ts'
import { healData } from './data.ts'
import { needsChoice } from './data-plan.ts'
import { healEntries } from './entry.ts'
import { healInode } from './inode.ts'
import { HEALED, HealJob, type Outcome, unhealed } from './job.ts'
import { healMetadata } from './metadata.ts'
import { healNameOutcome } from './name.ts'
import { placeOf } from './paths.ts'
import { Refusal } from './split-brain.ts'

const GFID_PREFIX = 'gfid:'
const NOT_FOR_DIRECTORIES = "'bigger-file' not a valid option for directories."

export async function resolveSplitBrain(
  set: ReplicaSet,
  resolution: Resolution,
  file: string | undefined,
): Promise<Resolved[]> {
  if (file === undefined) return resolveAll(set, resolution)
  if (file.startsWith(GFID_PREFIX)) {
    const gfid = parseGfid(file.slice(GFID_PREFIX.length))
    if (gfid === undefined) return [resultOf(file, failure(Errno.EINVAL), 'lookup')]
    return [await resolveGfid(set, resolution, gfid, file)]
  }
  return [await resolvePath(set, resolution, file)]
}

function resultOf(file: string, outcome: Outcome | Failure, stage?: ResolveStage): Resolved {
  const reached = stage === undefined ? {} : { stage }
  if (!('errno' in outcome)) return { file, outcome: 'healed', reason: '', ...reached }
  if ('reason' in outcome) return { file, outcome: 'failed', reason: outcome.reason, ...reached }
  const { errno } = outcome
  return { file, outcome: 'failed', reason: errnoText(errno), errno, ...reached }
}

async function resolvePath(
  set: ReplicaSet,
  resolution: Resolution,
  path: string,
): Promise<Resolved> {
  // The path must end in a name; the root can be given by its gfid.
  if (!path.startsWith('/') || path.endsWith('/'))
    return resultOf(path, failure(Errno.EINVAL), 'lookup')
  const place = await placeOf(set, path)
  if ('errno' in place) return resultOf(path, place, 'lookup')
  const found = place.replicas.filter(isReplica)
  const gfids = new Set(found.map(replica => replica.stat.gfid))
  const [gfid] = gfids
  if (gfids.size === 1 && gfid !== undefined) return resolveGfid(set, resolution, gfid, path)
  const types = new Set(found.map(replica => replica.stat.type))
  if (types.size > 1 && resolution.policy !== 'source-brick')
    return resultOf(path, unhealed(Errno.EIO, Refusal.TYPES_DIFFER), 'gfid')
  if (!place.replicas.every(isReplica) && set.up !== set.all)
    return resultOf(path, unhealed(Errno.ENOTCONN, Refusal.GFID_NEEDS_ALL), 'gfid')
  // GlusterFS compares the directories' own sizes here, and discards the contents of the smaller
  // one.
  if (resolution.policy === 'bigger-file' && found.some(replica => replica.stat.isDirectory))
    return resultOf(path, unhealed(Errno.EINVAL, Refusal.NO_BIGGER), 'gfid')
  const outcome = await healNameOutcome(set, place.parent, place.name, resolution)
  if (outcome.kind === 'healed') await healWinner(set, path)
  return resultOf(path, outcome, 'gfid')
}

/** Heals the winner of a gfid split-brain, which is still empty on the other bricks. */
async function healWinner(set: ReplicaSet, path: string): Promise<void> {
  const place = await placeOf(set, path)
  if ('errno' in place) return
  const gfid = place.replicas.find(isReplica)?.stat.gfid
  if (gfid !== undefined) await healInode(set, gfid)
}

async function resolveGfid(
  set: ReplicaSet,
  resolution: Resolution,
  gfid: Gfid,
  file: string,
  isNamed = true,
): Promise<Resolved> {
  if (resolution.policy === 'source-brick') {
    const index = set.children.findIndex(child => child.name === resolution.brick)
    if (index < 0) return { file, outcome: 'failed', reason: Refusal.NO_SUCH_BRICK }
    if (!set.isUp(index)) return resultOf(file, failure(Errno.ENOTCONN))
  }
  using job = new HealJob(set, gfid)
  const replicas = await lookupReplicas(job)
  const [one] = replicas.filter(isReplica)
  if (one === undefined) {
    const errno = replicas.every(isAbsent) ? Errno.ENOENT : Errno.ENOTCONN
    return resultOf(file, failure(errno), 'lookup')
  }
  job.inode.type ||= one.stat.type
  if (!one.stat.isDirectory)
    return resultOf(file, await resolveFile(job, replicas, resolution, isNamed))
  if (resolution.policy === 'bigger-file')
    return resultOf(file, unhealed(Errno.EINVAL, NOT_FOR_DIRECTORIES), 'refused')
  const resolved = resultOf(file, await resolveDirectory(job, replicas, resolution))
  return resolution.policy === 'source-brick' ? { ...resolved, merged: true } : resolved
}

type Heal = () => Promise<Outcome>

/** A file that is not in split-brain must be named: the source could otherwise overwrite its last copy unnoticed. */
async function resolveFile(
  job: HealJob,
  replicas: Replicas,
  resolution: Resolution,
  isNamed: boolean,
): Promise<Outcome | Failure> {
  if (missingReplica(job, replicas) !== undefined) return failure(Errno.ENOTCONN)
  const of = (kind: ChangeKind): Direction => directionOf(job.set, replicas, kind)
  const heals: Heal[] = []
  if (needsChoice(of(ChangeKind.DATA), isNamed ? resolution : undefined))
    heals.push(() => healData(job, resolution))
  if (of(ChangeKind.METADATA).splitBrain) heals.push(() => healMetadata(job, { resolution }))
  // Metadata that has a heal source is healed along with the data.
  else if (heals.length > 0) heals.push(() => healMetadata(job))
  return runSequentially(heals)
}

/** Entries are merged, and none is discarded, whichever brick is named. */
async function resolveDirectory(
  job: HealJob,
  replicas: Replicas,
  resolution: Resolution,
): Promise<Outcome | Failure> {
  const { set } = job
  if (missingReplica(job, replicas) !== undefined) return failure(Errno.ENOTCONN)
  const entries = directionOf(set, replicas, ChangeKind.ENTRY)
  const heals: Heal[] = []
  if (directionOf(set, replicas, ChangeKind.METADATA).splitBrain)
    heals.push(() => healMetadata(job, { resolution }))
  if (entries.splitBrain || entries.pending || entries.dirty) heals.push(() => healEntries(job))
  const outcome = await runSequentially(heals)
  // glfsheal reports EPERM for a directory with a file type mismatch.
  return outcome.kind === 'failed' && outcome.errno === Errno.EIO && outcome.splitBrain
    ? failure(Errno.EPERM)
    : outcome
}

/**
 * Runs every heal, even after a failure. Of several EINVALs the last is reported, as glfsheal does.
 */
async function runSequentially(heals: readonly Heal[]): Promise<Outcome> {
  if (heals.length === 0) return unhealed(Errno.EINVAL, Refusal.NOT_SPLIT)
  let failed: Outcome | undefined
  for (const heal of heals) {
    const outcome = await heal()
    if (outcome.kind !== 'failed') continue
    if (failed === undefined || outcome.errno === Errno.EINVAL) failed = outcome
  }
  return failed ?? HEALED
}

/** Resolves every file in the index of the source brick. */
async function resolveAll(set: ReplicaSet, resolution: Resolution): Promise<Resolved[]> {
  if (resolution.policy !== 'source-brick') return []
  const index = set.children.findIndex(child => child.name === resolution.brick)
  if (index < 0) return []
  const view = new IndexView(set, index, HEAL_CTX)
  const gfids: Gfid[] = []
  const failed = await view.each(IndexKind.PENDING, async page => {
    for (const { gfid } of page) gfids.push(gfid)
    return true
  })
  if (failed !== undefined) return [resultOf(resolution.brick, failed)]
  const resolved: Resolved[] = []
  for (const gfid of gfids) {
    const one = await resolveGfid(set, resolution, gfid, `${GFID_PREFIX}${gfidText(gfid)}`, false)
    resolved.push(one)
    if (one.errno === Errno.ENOENT) await view.remove(IndexKind.PENDING, gfid)
  }
  return resolved
}
