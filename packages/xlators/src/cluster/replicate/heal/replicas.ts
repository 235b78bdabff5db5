/**
 * Replicas: one inode's attributes and changelog on every brick of the set, the input of every heal
 * decision.
 */

import {
  Dict,
  Errno,
  errnoText,
  type Failure,
  type Gfid,
  type Iatt,
  type LookupReply,
  type PlainFop,
  type Reply,
  runEach,
  type Step,
} from '@ashlar/core'
import {
  BAD_INODE,
  type BrickChangelog,
  type ChangeKind,
  type ChildMask,
  has,
  indices,
  where,
} from '@ashlar/formats'
import { evenIfNameless } from '../../shared/heal/nameless.ts'
import { type Direction, findDirection } from '../direction.ts'
import type { ReplicaSet } from '../replica-set.ts'
import { type HealJob, type Unhealed, unhealed } from './job.ts'

/** One brick's replica of the inode. */
export interface Replica {
  readonly stat: Iatt
  readonly log: BrickChangelog
  /** The reply's xdata, with any other keys that were requested. */
  readonly xdata: Dict | undefined
}

/** By brick: its replica, or the lookup's failure; undefined if no lookup was sent. */
export type Replicas = readonly (Replica | Failure | undefined)[]

export function isReplica(replica: Replica | Failure | undefined): replica is Replica {
  return replica !== undefined && 'stat' in replica
}

/** The file is not on the brick (yet, or any more). */
export function isAbsent(replica: Replica | Failure | undefined): boolean {
  if (replica === undefined || isReplica(replica)) return false
  return replica.errno === Errno.ENOENT || replica.errno === Errno.ESTALE
}

/** The lookup of a replica as a step. `more` is requested in addition to the changelog. */
export function lookupStep(job: HealJob, more?: Dict): Step {
  const xdata = evenIfNameless(job.set.requestChangelog(more))
  return { fop: 'lookup', args: { loc: job.loc, xdata } }
}

export function parseReplica(
  set: ReplicaSet,
  reply: Reply<PlainFop> | undefined,
): Replica | Failure | undefined {
  if (reply === undefined) return undefined
  if (!reply.ok) return reply
  const { stat, xdata } = reply as LookupReply
  return { stat, log: set.changelog(xdata), xdata }
}

/** Looks up the inode on the job's bricks that are up, without locks. */
export async function lookupReplicas(job: HealJob, more?: Dict): Promise<Replicas> {
  const { set } = job
  const xdata = evenIfNameless(set.requestChangelog(more))
  const replies = await set.onAll(set.up & job.members, child =>
    child.lookup(job.ctx, { loc: job.loc, xdata }),
  )
  return replies.map(reply => parseReplica(set, reply))
}

/**
 * The same for several inodes: one message to each brick that supports compounds, if it has all the
 * inodes. `more` is requested in addition to the changelogs.
 */
export async function lookupReplicasOfAll(
  set: ReplicaSet,
  jobs: readonly HealJob[],
  more: (job: HealJob) => Dict,
): Promise<Replicas[]> {
  const [one] = jobs
  if (one === undefined) return []
  const steps = jobs.map(job => lookupStep(job, more(job)))
  const byBrick = await set.onAll(set.up, (child, index) =>
    runEach(child, set.isAshlar(index), one.ctx, steps),
  )
  return jobs.map((_, k) => byBrick.map(replies => parseReplica(set, replies?.[k])))
}

export function logsOf(replicas: Replicas): (BrickChangelog | undefined)[] {
  return replicas.map(replica => (isReplica(replica) ? replica.log : undefined))
}

export function present(replicas: Replicas): ChildMask {
  return where(replicas.length, index => isReplica(replicas[index]))
}

/** The replicas that a scrub has marked as damaged. */
export function marked(replicas: Replicas): ChildMask {
  return where(replicas.length, index => {
    const replica = replicas[index]
    return isReplica(replica) && replica.xdata?.has(BAD_INODE) === true
  })
}

export function statOf(replicas: Replicas, index: number): Iatt {
  return (replicas[index] as Replica).stat
}

/** A heal needs a replica on each of its bricks. Returns the reason if one is missing. */
export function missingReplica(
  { set, members }: HealJob,
  replicas: Replicas,
): Unhealed | undefined {
  for (const [index, replica] of replicas.entries()) {
    if (isReplica(replica) || !has(members, index)) continue
    const brick = set.child(index).name
    if (isAbsent(replica)) {
      const reason = `not on ${brick} yet: its directory is to be healed first`
      return { ...unhealed(Errno.ENOTCONN, reason), missing: true }
    }
    const errno = replica?.errno ?? Errno.ENOTCONN
    return unhealed(errno, `${brick}: ${errnoText(errno)}`)
  }
  return undefined
}

/** True if all replicas have the same type and gfid. */
export function sameIdentity(replicas: Replicas): boolean {
  const stats = replicas.filter(isReplica).map(replica => replica.stat)
  const [one] = stats
  return stats.every(stat => stat.type === one?.type && stat.gfid === one.gfid)
}

export function directionOf(set: ReplicaSet, replicas: Replicas, kind: ChangeKind): Direction {
  return findDirection(set, kind, logsOf(replicas))
}

/** The bricks' names, for messages. */
export function brickNames(set: ReplicaSet, members: ChildMask): string {
  return indices(members)
    .map(index => set.child(index).name)
    .join(', ')
}

/** The bricks on which the looked-up name has this gfid. */
export function withGfid(replicas: Replicas, gfid: Gfid): ChildMask {
  return where(replicas.length, index => {
    const replica = replicas[index]
    return isReplica(replica) && replica.stat.gfid === gfid
  })
}
