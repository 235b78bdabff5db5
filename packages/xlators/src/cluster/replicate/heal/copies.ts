/**
 * Replicas: one inode's attributes and changelog on every brick of the set, the input of every heal
 * decision.
 */

import {
  Dict,
  Errno,
  errnoText,
  type Failure,
  type Iatt,
  type LookupReply,
  type PlainFop,
  type Reply,
  runEach,
  type Step,
} from '@ashlar/core'
import type { BrickChangelog, ChangeKind } from '../../../afr-changelog.ts'
import { type ChildMask, indices, where } from '../../shared/child-mask.ts'
import { type Direction, findDirection } from '../direction.ts'
import type { ReplicaSet } from '../replica-set.ts'
import { type HealJob, type Unhealed, unhealed } from './job.ts'

/** One brick's replica of the inode. */
export interface Copy {
  readonly stat: Iatt
  readonly log: BrickChangelog
  /** The reply's xdata, with any other keys that were requested. */
  readonly xdata: Dict | undefined
}

/** By brick: its replica, or the lookup's failure; undefined if no lookup was sent. */
export type Copies = readonly (Copy | Failure | undefined)[]

export function isCopy(copy: Copy | Failure | undefined): copy is Copy {
  return copy !== undefined && 'stat' in copy
}

/** The file is not on the brick (yet, or any more). */
export function isAbsent(copy: Copy | Failure | undefined): boolean {
  if (copy === undefined || isCopy(copy)) return false
  return copy.errno === Errno.ENOENT || copy.errno === Errno.ESTALE
}

/** The lookup of a replica as a step. `more` is requested in addition to the changelog. */
export function askCopy(job: HealJob, more?: Dict): Step {
  return { fop: 'lookup', args: { loc: job.loc, xdata: job.set.askChangelog(more) } }
}

export function readCopy(
  set: ReplicaSet,
  reply: Reply<PlainFop> | undefined,
): Copy | Failure | undefined {
  if (reply === undefined) return undefined
  if (!reply.ok) return reply
  const { stat, xdata } = reply as LookupReply
  return { stat, log: set.changelog(xdata), xdata }
}

/** Looks up the inode on all bricks that are up, without locks. */
export async function lookAtCopies(job: HealJob, more?: Dict): Promise<Copies> {
  const { set } = job
  const xdata = set.askChangelog(more)
  const replies = await set.onAll(set.up, child => child.lookup(job.ctx, { loc: job.loc, xdata }))
  return replies.map(reply => readCopy(set, reply))
}

/**
 * The same for several inodes: one message to each brick that supports compounds, if it has all the
 * inodes. `more` is requested in addition to the changelogs.
 */
export async function lookAtAllCopies(
  set: ReplicaSet,
  jobs: readonly HealJob[],
  more: (job: HealJob) => Dict,
): Promise<Copies[]> {
  const [one] = jobs
  if (one === undefined) return []
  const steps = jobs.map(job => askCopy(job, more(job)))
  const byBrick = await set.onAll(set.up, (child, index) =>
    runEach(child, set.supports(index, 'compounds'), one.ctx, steps),
  )
  return jobs.map((_, k) => byBrick.map(replies => readCopy(set, replies?.[k])))
}

export function logsOf(copies: Copies): (BrickChangelog | undefined)[] {
  return copies.map(copy => (isCopy(copy) ? copy.log : undefined))
}

export function present(copies: Copies): ChildMask {
  return where(copies.length, index => isCopy(copies[index]))
}

export function statOf(copies: Copies, index: number): Iatt {
  return (copies[index] as Copy).stat
}

/** A heal needs a replica on every brick. Returns the reason if one is missing. */
export function missingCopy(set: ReplicaSet, copies: Copies): Unhealed | undefined {
  for (const [index, copy] of copies.entries()) {
    if (isCopy(copy)) continue
    const brick = set.child(index).name
    if (isAbsent(copy)) {
      const reason = `not on ${brick} yet: its directory is to be healed first`
      return { ...unhealed(Errno.ENOTCONN, reason), missing: true }
    }
    const errno = copy?.errno ?? Errno.ENOTCONN
    return unhealed(errno, `${brick}: ${errnoText(errno)}`)
  }
  return undefined
}

/** True if all replicas have the same type and gfid. */
export function sameIdentity(copies: Copies): boolean {
  const stats = copies.filter(isCopy).map(copy => copy.stat)
  const [one] = stats
  return stats.every(stat => stat.type === one?.type && stat.gfid === one.gfid)
}

export function directionOf(set: ReplicaSet, copies: Copies, kind: ChangeKind): Direction {
  // Without a quorum, any blame disqualifies a heal source.
  const isQuorum = (accusers: ChildMask): boolean => set.hasQuorum(accusers)
  return findDirection(kind, logsOf(copies), present(copies), isQuorum)
}

/** The bricks' names, for messages. */
export function brickNames(set: ReplicaSet, members: ChildMask): string {
  return indices(members)
    .map(index => set.child(index).name)
    .join(', ')
}
