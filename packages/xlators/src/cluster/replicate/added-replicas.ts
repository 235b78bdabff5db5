/**
 * Carries open files through an add-brick after which most replicas are new. The old bricks alone are no quorum, so each
 * file would seem deleted. They are current for as long as the previous graph is connected to them: until then they keep
 * the self-heal daemon out (brick/src/server/fence.ts), and no new replica can become a source.
 */

import {
  Dict,
  entryLoc,
  type FopArgs,
  gfidText,
  type Iatt,
  type Inode,
  inodeLoc,
  internalFop,
  isGone,
  type Loc,
  OpenFlag,
  SetAttr,
  type Step,
  type Xlator,
} from '@ashlar/core'
import { AWAIT_CLIENTS, type ChildMask, first, NO_CHILDREN, where, without } from '@ashlar/formats'
import { HEAL_CTX } from '../shared/heal/context.ts'
import { evenIfNameless } from '../shared/heal/nameless.ts'
import { syncInode } from '../shared/heal/sync.ts'
import { succeeded, whose } from '../shared/replies.ts'
import { healMissingReplica, namelessRules } from './heal/missing-replica.ts'
import type { ReplicaSet } from './replica-set.ts'

/** Another client can rename or delete the file during an attempt. */
const ATTEMPTS_MAX = 4

/** Returns undefined unless the previous graph has the file open on a minority. The open that follows reports any failure. */
export function extendToAddedReplicas(
  set: ReplicaSet,
  { gfid, name }: Loc,
): Promise<void> | undefined {
  const { previous } = set.self.graph
  const opened = previous?.inodes.find(gfid)
  if (previous === undefined || name !== '' || opened === undefined || opened.fdCount === 0)
    return undefined
  const leafAt = (index: number): Xlator | undefined => previous.xlator(set.child(index).name)
  const old = where(set.count, index => leafAt(index) !== undefined)
  const connected = where(set.count, index => leafAt(index)?.isConnected?.() === true)
  if (old === NO_CHILDREN || set.hasQuorum(old)) return undefined
  return set.withInode(gfid, opened.type, inode => extend(set, inode, old, connected === old))
}

/** A name heal has the blame of the directories, so only a deleted file depends on `isCurrent`. */
async function extend(
  set: ReplicaSet,
  inode: Inode,
  old: ChildMask,
  isCurrent: boolean,
): Promise<void> {
  const args = { loc: inodeLoc(inode), xdata: evenIfNameless() }
  const fd = set.self.anonymousFd(inode, OpenFlag.RDONLY)
  // Another client's unlink must not free a new replica before this client has opened it.
  const keep = { fd, datasync: true, xdata: new Dict().setUint(AWAIT_CLIENTS, 1) }
  try {
    for (let attempt = 0; attempt < ATTEMPTS_MAX; attempt++) {
      if (!inode.isDirectory)
        await set.onAll(without(set.up, old), child => child.fsync(HEAL_CTX, keep))
      const replies = await set.onAll(set.up, child => child.lookup(HEAL_CTX, args))
      const source = replies[first(old)]
      const sinks = whose(replies, set.all, reply => !reply.ok && isGone(reply))
      if (source?.ok !== true || sinks === NO_CHILDREN || (succeeded(replies) & old) !== old) return
      if (source.stat.nlink > 0) await healMissingReplica(set, inode.gfid)
      else if (isCurrent && set.allSupport(sinks, 'inodeStates'))
        await createNameless(set, { old, sinks }, source.stat, keep)
    }
  } finally {
    fd.unref()
  }
}

/** Uses a temporary name, because only a client with the volume's password may create a file without one. */
async function createNameless(
  set: ReplicaSet,
  { old, sinks }: Record<'old' | 'sinks', ChildMask>,
  stat: Iatt,
  keep: FopArgs['fsync'],
): Promise<void> {
  const { inode } = keep.fd
  const rules = namelessRules(set)
  if ((await rules.mark(inode, old, sinks)) !== undefined) return
  if (succeeded(await syncInode(set, old, inode)) !== old) return
  const loc = entryLoc(set.self.inodes.root, `.adding-${gfidText(set.env.random.uuid())}`, inode)
  await set.onAll(sinks, (child, index) => {
    const xdata = internalFop().setGfid('gfid-req', inode.gfid).merge(rules.emptyState(index))
    const valid = SetAttr.UID | SetAttr.GID
    // The heal of the root removes a name that a failure leaves.
    const steps: Step[] = [
      { fop: 'mknod', args: { loc, mode: stat.mode, rdev: stat.rdev, umask: 0, xdata } },
      { fop: 'fsync', args: keep },
      { fop: 'unlink', args: { loc, xflags: 0 } },
      { fop: 'setattr', args: { loc: inodeLoc(inode), stat, valid } },
    ]
    return child.compound(HEAL_CTX, { steps })
  })
}
