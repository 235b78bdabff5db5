/**
 * Has the stale replicas in a brick's new snapshot blame themselves. The blame of a stale replica is
 * otherwise stored only on the other bricks, and is lost with them.
 */

import { type Gfid, isBrickEntry } from '@ashlar/core'
import { ChangeKind, type Counters } from '@ashlar/formats'
import { directoryFd, fdPath, gfidFrom, isDirectory, locate, pagesOf, withAccess } from '../disk.ts'
import { openTree } from '../posix/setup.ts'
import type { Tree } from '../posix/tree.ts'
import { syncTree } from '../snapshot/brick-state.ts'
import { requireSnapshot } from '../snapshot/layout.ts'
import { blameSelf, pendingIndexOf, wholly, WITHHELD } from '../snapshot/stale-copies.ts'
import type { StaleCopy } from './freshness.ts'
import { entryOf, type ListedEntry } from './reader.ts'
import { entriesOn, ObjectError, type SnapshotAccess } from './sources.ts'

/** Returns true if the brick has a stale copy that its set can replace. The marks are synced. */
export async function markStaleCopies(
  access: SnapshotAccess,
  copies: readonly StaleCopy[],
): Promise<boolean> {
  const { env, brick } = access
  using tree = openTree(requireSnapshot(access.brickPath, access.id))
  const index = pendingIndexOf(tree, env.random)
  let files = 0
  const blame = (gfid: Gfid, counters: Counters): boolean => {
    access.onProgress({ files: files++, bytes: 0 })
    return blameSelf(tree, index, { brick, gfid, counters })
  }
  let isStale = false
  for (const copy of copies) {
    if (!blame(gfidFrom(copy.gfid), copy.counters)) continue
    isStale ||= copy.counters.includes(1)
    if (copy.counters[ChangeKind.ENTRY] === 0) continue
    // A client that reaches only this brick would follow these entries, whatever their directory's blame.
    const queue = await outdatedEntries(access, tree, copy)
    for (let entry; (entry = queue.pop()) !== undefined;) {
      const gfid = gfidFrom(entry.object.gfid)
      const object = locate(tree, gfid)
      if (object === undefined) continue
      blame(gfid, wholly(object, WITHHELD))
      if (isDirectory(object.stat.mode)) for (const each of ownEntries(tree, gfid)) queue.push(each)
    }
  }
  await syncTree(tree)
  return isStale
}

/**
 * The directory's entries that its current replicas lack. If no replica is current, a heal would
 * merge them all, so only the names that lead to another object on another brick are outdated.
 */
async function outdatedEntries(
  access: SnapshotAccess,
  tree: Tree,
  { gfid, counters, references }: StaleCopy,
): Promise<ListedEntry[]> {
  const own = new Map(ownEntries(tree, gfidFrom(gfid)).map(entry => [entry.name, entry]))
  const isMerged = counters[ChangeKind.ENTRY] === WITHHELD
  const outdated = new Map(isMerged ? [] : own)
  for (const brick of own.size === 0 ? [] : references) {
    try {
      for await (const { name, object } of entriesOn(access, brick, gfid)) {
        const entry = own.get(name)
        if (entry === undefined) continue
        if (entry.object.gfid !== object.gfid) outdated.set(name, entry)
        else if (!isMerged) outdated.delete(name)
      }
    } catch (error) {
      // That brick lacks the directory, or cannot list it. It confirms no entry then.
      if (!(error instanceof ObjectError)) throw error
    }
  }
  return [...outdated.values()]
}

function ownEntries(tree: Tree, directory: Gfid): ListedEntry[] {
  const fd = directoryFd(tree, directory)
  if (fd === undefined) return []
  const names = [...pagesOf(tree, fdPath(fd))].flat().filter(name => !isBrickEntry(directory, name))
  return withAccess(tree, fdPath(fd), () => names.flatMap(name => entryOf(tree, fd, name) ?? []))
}
