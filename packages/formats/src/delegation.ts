/**
 * Internal fops under root-squash and all-squash.
 *
 * Cluster translators send their internal fops as root, which a squashing brick maps to the
 * anonymous user. Such a fop therefore names the user that it serves in its group list, after a
 * marker that is not a valid gid: `[marker, uid, gid, ...groups]`. A squashing brick runs the fop
 * as that user. This grants nothing new: a client can send any uid but 0 in the first place.
 */

import { type Ctx, isUserPid, type ProcessInfo, SpecialPid } from '@ashlar/core'

/** `(gid_t) -1`: no file or process has this group. */
export const NO_GID = 0xffff_ffff

export type Identity = Pick<Ctx, 'uid' | 'gid' | 'groups' | 'privileges'>

/** The group list for an internal fop that serves `caller`. */
export function onBehalfOf(caller: Identity): readonly number[] {
  const { uid, gid, groups } = caller
  return uid === 0 && groups[0] === NO_GID ? groups : [NO_GID, uid, gid, ...groups]
}

/** The user that an internal fop serves; undefined for any other request. */
export function delegatorOf(request: Identity): Identity | undefined {
  if (request.uid !== 0 || request.groups[0] !== NO_GID) return undefined
  const [, uid = 0, gid = 0, ...groups] = request.groups
  return { uid, gid, groups }
}

/** On a brick: the group list of a caller whose uid was squashed. */
export function squashedGroups(groups: readonly number[]): readonly number[] {
  return [NO_GID, ...groups]
}

/** On a brick: true if protocol/server replaced the caller's uid. */
export function isSquashed(ctx: Identity): boolean {
  return ctx.uid !== 0 && ctx.groups[0] === NO_GID
}

/** In geo-replication's graph, the translators' own fops must also reach a read-only secondary. */
export function pidOnWire({ clientPid }: ProcessInfo, { pid }: Ctx): number {
  return clientPid === SpecialPid.GSYNCD && isUserPid(pid) ? clientPid : pid
}
