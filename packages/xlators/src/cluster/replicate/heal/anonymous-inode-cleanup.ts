/**
 * Cleans up each brick's anonymous inode directory. An inode that no other brick has in the
 * volume's tree was deleted by a user, and is removed. One that another brick still has there, and
 * that no entry heal has moved into place, is moved now.
 * Source: xlators/cluster/afr/src/afr-self-heald.c (`afr_cleanup_anon_inode_dir`).
 */

import { inodeLoc, type Loc, parseGfid, type Subvolume } from '@ashlar/core'
import { indices, only } from '@ashlar/formats'
import { HEAL_CTX } from '../../shared/heal/context.ts'
import { readDirectory } from '../../shared/heal/directory-reader.ts'
import type { ReplicaSet } from '../replica-set.ts'
import { AnonymousInodeDirectory } from './anonymous-inode.ts'
import { isDuplicate, removeDuplicate } from './duplicate-directory.ts'
import { isAbsent, parseReplica } from './replicas.ts'
import { healMissingReplica } from './missing-replica.ts'
import { removeTree } from './tree-removal.ts'

/** Returns true if an inode that belongs elsewhere had to stay. */
export async function cleanAnonymousInodes(set: ReplicaSet): Promise<boolean> {
  await using anonymous = AnonymousInodeDirectory.of(set, HEAL_CTX)
  if (anonymous === undefined) return false
  let stays = false
  for (const index of indices(set.up)) {
    await readDirectory(
      { set, child: set.child(index), ctx: HEAL_CTX, directory: anonymous.directory },
      async entries => {
        for (const entry of entries)
          stays = !(await cleanEntry(set, anonymous, index, entry.name)) || stays
        return true
      },
    )
  }
  return stays
}

async function cleanEntry(
  set: ReplicaSet,
  anonymous: AnonymousInodeDirectory,
  index: number,
  name: string,
): Promise<boolean> {
  const gfid = parseGfid(name)
  if (gfid === undefined) return true
  const { inodes } = set.self
  using inode = inodes.ref(inodes.link(inodes.create(), { gfid, type: 0 }))
  const loc = inodeLoc(inode)
  const child = set.child(index)
  const removal = { set, ctx: HEAL_CTX, anonymous, members: set.all, on: index }
  const own = await child.lookup(HEAL_CTX, { loc })
  const parked = { parent: anonymous.directory.gfid, name }
  // A full disk has had no room for its new handle, and a heal has created the directory again.
  if (own.ok && own.stat.isDirectory && (await isDuplicate(removal, inode, parked)) === true)
    return (await removeDuplicate(removal, anonymous.directory, name, gfid)) === undefined
  const lives = await set.onAll(set.all & ~only(index), other =>
    isWanted(set, anonymous, other, loc),
  )
  // A brick that is down cannot confirm the deletion, so the last link stays until it returns.
  if (lives.includes(true) && !(await hasOtherName(child, loc)))
    return (await healMissingReplica(set, gfid)).kind === 'healed'
  if (!(await anonymous.remove(child, name)))
    await removeTree(removal, anonymous.directory, name, gfid)
  return true
}

/**
 * True if `child` has the inode or does not reply. An inode that is only in its own anonymous
 * directory does not count, or two bricks would each keep it for the other. Nor does one without a name.
 */
async function isWanted(
  set: ReplicaSet,
  anonymous: AnonymousInodeDirectory,
  child: Subvolume,
  loc: Loc,
): Promise<boolean> {
  const found = await child.lookup(HEAL_CTX, { loc })
  if (!found.ok) return !isAbsent(parseReplica(set, found))
  if (!found.stat.isDirectory && found.stat.nlink !== 1) return found.stat.nlink > 1
  return (await anonymous.has(child, loc.inode.gfid)) !== true
}

/** True if the file has another hard link, so that the anonymous one is a leftover. */
async function hasOtherName(child: Subvolume, loc: Loc): Promise<boolean> {
  const reply = await child.lookup(HEAL_CTX, { loc })
  return reply.ok && !reply.stat.isDirectory && reply.stat.nlink > 1
}
