/**
 * Creates the open files and directories on new replicas that outnumber the old ones, so that clients can reopen them on
 * a quorum. A replica that blames itself for the root has never been filled, and cannot testify that a file was freed.
 * `add-brick` runs this while clients switch, and the heal of the root runs it before it clears that blame.
 */

import {
  ACL_ACCESS_KEY,
  delay,
  Errno,
  errnoText,
  type Failure,
  failure,
  forEachConcurrently,
  type Gfid,
  type Inode,
  inodeLoc,
  parseGfid,
  ROOT_GFID,
} from '@ashlar/core'
import {
  blamedBy,
  ChangeKind,
  type ChildMask,
  first,
  indices,
  type Inspections,
  judgeReplicas,
  NO_CHILDREN,
  without,
} from '@ashlar/formats'
import { HEAL_CTX } from '../../shared/heal/context.ts'
import { inspectBrick } from '../../shared/heal/inspect-brick.ts'
import { createOnSinks, failureOf, findNameless } from '../../shared/heal/nameless.ts'
import { syncBricks } from '../../shared/heal/sync.ts'
import { failuresIn, NO_QUORUM } from '../../shared/replies.ts'
import type { ReplicaSet } from '../replica-set.ts'
import { healMissingReplica, namelessRules, replicasOf } from './missing-replica.ts'
import { isAbsent, logsOf, present, type Replicas } from './replicas.ts'

/** Longer than the time after which bricks disconnect a client with an old volfile. */
const FOLLOW_MS_MAX = 40_000
const POLL_MS = 200
/** A client can rename or delete the file during an attempt. */
const ATTEMPTS_MAX = 4
const PARALLEL_INODES = 16

/** Repeats `createOpenInodes` while clients with the old volfile can open further files. */
export async function followOpenInodes(set: ReplicaSet): Promise<Failure | undefined> {
  const { clock } = set.env
  const done = new Set<string>()
  for (const deadline = clock.monotonic() + FOLLOW_MS_MAX; ; await delay(clock, POLL_MS)) {
    const pass = await createOpenInodes(set, await replicasOf(set, ROOT_GFID), done)
    if (!pass.hasOldClients || clock.monotonic() >= deadline) return pass.failed
  }
}

interface Pass {
  hasOldClients: boolean
  failed?: Failure | undefined
}

/** Does nothing if the filled replicas of the `root` are a quorum. Skips the gfids in `done`, and adds to them. */
export async function createOpenInodes(
  set: ReplicaSet,
  root: Replicas,
  done = new Set<string>(),
): Promise<Pass> {
  const pass: Pass = { hasOldClients: false }
  const logs = logsOf(root)
  const sinks = judgeReplicas(set, ChangeKind.ENTRY, logs).unfilled
  // `markEmpty` has raised the data counter.
  const old = without(set.all, sinks | without(blamedBy(ChangeKind.DATA, logs), present(root)))
  if (old === NO_CHILDREN || set.hasQuorum(old) || !set.areAshlar(set.up)) return pass
  if (sinks === NO_CHILDREN) return { failed: NO_QUORUM, ...pass }
  const known = done.size
  for (const index of indices(old)) {
    for (let after: string | undefined = ''; after !== undefined;) {
      const listed = await inspectBrick(set.child(index), 'openInodes', { after })
      if (!('value' in listed)) return { ...pass, failed: failureOf([listed]) }
      const page = listed.value as Inspections['openInodes'][1]
      const gfids = page.gfids.filter(text => !done.has(text))
      pass.hasOldClients ||= page.hasOldClients
      after = page.gfids.at(-1)
      if (gfids.length === 0) continue
      // Another client's unlink must not free a replica before the file's client has opened it.
      const kept = await set.onAll(old | sinks, child =>
        inspectBrick(child, 'awaitClients', { gfids }),
      )
      pass.failed ??= failureOf(kept)
      await forEachConcurrently(gfids, PARALLEL_INODES, async text => {
        const failed = await set.withInode(parseGfid(text) as Gfid, 0, inode =>
          create(set, inode, old),
        )
        if (failed === undefined) return void done.add(text)
        pass.failed ??= failed
        set.env.log.warning('the new replicas lack an open file', {
          gfid: text,
          reason: errnoText(failed.errno),
        })
      })
    }
  }
  const synced = done.size > known ? await syncBricks(set, sinks, set.self.inodes.root) : []
  return { ...pass, failed: pass.failed ?? failuresIn(synced)[0] }
}

/** The usual heal fills the new replicas. */
async function create(set: ReplicaSet, inode: Inode, old: ChildMask): Promise<Failure | undefined> {
  let failed = failure(Errno.EAGAIN)
  for (let attempt = 0; attempt < ATTEMPTS_MAX; attempt++) {
    const replicas = await replicasOf(set, inode.gfid)
    if (indices(old).some(index => isAbsent(replicas[index]))) return undefined
    if (present(replicas) === (set.up | old))
      return attempt === 0 ? undefined : copyAcl(set, inode, old)
    const nameless = await findNameless(set, inode)
    const outcome = await (nameless?.stat.isRegular === true &&
    without(old, nameless.holders) === NO_CHILDREN
      ? createOnSinks(set, namelessRules(set), inode, nameless)
      : healMissingReplica(set, inode.gfid))
    if (outcome !== 'created' && 'errno' in outcome) failed = failure(outcome.errno)
  }
  return failed
}

/** A squashed client reopens a file with its user's rights. */
async function copyAcl(
  set: ReplicaSet,
  inode: Inode,
  old: ChildMask,
): Promise<Failure | undefined> {
  const loc = inodeLoc(inode)
  const acl = await set.child(first(old)).getxattr(HEAL_CTX, { loc, name: ACL_ACCESS_KEY })
  if (!acl.ok)
    return acl.errno === Errno.ENODATA || acl.errno === Errno.EOPNOTSUPP ? undefined : acl
  const args = { loc, dict: acl.dict, flags: 0 }
  return failuresIn(
    await set.onAll(without(set.up, old), child => child.setxattr(HEAL_CTX, args)),
  )[0]
}
