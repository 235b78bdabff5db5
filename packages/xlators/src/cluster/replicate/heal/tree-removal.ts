/**
 * Removes a directory tree from one brick. Inodes may have been renamed out of it on the other
 * bricks, and this brick's replica may be one of the last with all the data or the blame. Such
 * inodes are first moved to the anonymous inode directory, for the entry heal of their new parent.
 */

import {
  type Ctx,
  entryLoc,
  Errno,
  failure,
  type Failure,
  type Gfid,
  type Inode,
  inodeLoc,
  NULL_GFID,
  S_IFDIR,
} from '@ashlar/core'
import { type ChildMask, has, NO_CHILDREN, only } from '@ashlar/formats'
import { readDirectory } from '../../shared/heal/directory-reader.ts'
import type { ReplicaSet } from '../replica-set.ts'
import type { AnonymousInodeDirectory } from './anonymous-inode.ts'
import { type Replicas, isAbsent, parseReplica } from './replicas.ts'
import { confirmAbsent } from './name-lookup.ts'

/** The rmdir flag that removes a whole tree. */
const RECURSIVE = 1
/** Lookups in flight. */
const LOOKUPS_MAX = 32

export interface Removal {
  readonly set: ReplicaSet
  readonly ctx: Ctx
  /** Undefined if the volume does not use the directory; then no inode can be preserved. */
  readonly anonymous: AnonymousInodeDirectory | undefined
  /** The bricks of the heal. */
  readonly members: ChildMask
  /** The brick. */
  readonly on: number
}

/**
 * Removes the directory `gfid`, named `name` in `parent`. After a failure, part of it may remain.
 */
export async function removeTree(
  removal: Removal,
  parent: Inode,
  name: string,
  gfid: Gfid,
): Promise<Failure | undefined> {
  return (await preserveRenamed(removal, gfid)) ?? discardTree(removal, parent, name)
}

/** As `removeTree`, but preserves nothing. */
export async function discardTree(
  { set, ctx, on }: Removal,
  parent: Inode,
  name: string,
): Promise<Failure | undefined> {
  const loc = entryLoc(parent, name, set.self.inodes.create())
  const reply = await set.child(on).rmdir(ctx, { loc, xflags: RECURSIVE })
  return reply.ok ? undefined : reply
}

/**
 * The lookups of the other bricks, except `besides`, that have the gfid under any name or failed to
 * reply.
 */
export async function copiesElsewhere(
  { set, ctx, members, on }: Removal,
  gfid: Gfid,
  besides: ChildMask = NO_CHILDREN,
): Promise<Replicas> {
  const { inodes } = set.self
  using inode = inodes.ref(inodes.link(inodes.create(), { gfid, type: 0 }))
  const others = members & ~only(on) & ~besides
  const args = { loc: inodeLoc(inode), xdata: set.requestChangelog() }
  const replies = await set.onAll(others, child => child.lookup(ctx, args))
  return replies
    .filter((_, index) => has(others, index))
    .map(reply => parseReplica(set, reply))
    .filter(replica => !isAbsent(replica))
}

async function preserveRenamed(removal: Removal, gfid: Gfid): Promise<Failure | undefined> {
  const { set, ctx, anonymous, on } = removal
  if (anonymous === undefined || gfid === NULL_GFID) return undefined
  const { inodes } = set.self
  const child = set.child(on)
  using directory = inodes.ref(inodes.link(inodes.create(), { gfid, type: S_IFDIR }))
  let failed: Failure | undefined
  const unread = await readDirectory({ set, child, ctx, directory, plus: true }, async entries => {
    for (let i = 0; i < entries.length && failed === undefined; i += LOOKUPS_MAX) {
      const some = entries.slice(i, i + LOOKUPS_MAX)
      const problems = await Promise.all(
        some.map(async ({ name, stat }) => {
          if (stat === undefined || stat.gfid === NULL_GFID) return undefined
          const lives = (await copiesElsewhere(removal, stat.gfid)).length > 0
          if (!lives && !stat.isDirectory) return undefined
          const problem = lives
            ? await anonymous.put(child, directory, name, stat.gfid)
            : await preserveRenamed(removal, stat.gfid)
          if (problem?.errno !== Errno.ENOENT) return problem
          // Another heal may have moved it into place.
          const left = await confirmAbsent({ set, ctx, child }, directory, name)
          return isAbsent(parseReplica(set, left)) ? undefined : failure(Errno.EAGAIN)
        }),
      )
      failed = problems.find(problem => problem !== undefined)
    }
    return failed === undefined
  })
  return failed ?? unread
}
