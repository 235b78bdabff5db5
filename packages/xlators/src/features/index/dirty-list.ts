/**
 * DirtyList: what a brick knows of files and directories whose copies may differ though nobody is blamed: its list of
 * them, and their dirty counters.
 */

import { Dict, type Failure, type Inode, type InodeTable } from '@ashlar/core'
import { type Counters, encodeCounters } from '../../afr-changelog.ts'

export interface DirtyList {
  readonly inodes: InodeTable
  /** Name of the dirty counter; undefined on volumes that have none. */
  key(): string | undefined
  add(inode: Inode): Listed
  remove(inode: Inode): void
  /** Adds counters to what the brick has stored. */
  raise(inode: Inode, dict: Dict): Promise<Failure | undefined>
}

/** `there`: it was on the list already. `refused`: it is not, as the disk takes no more names. */
export type Listed = 'new' | 'there' | 'refused'

/** Adds to the dirty counters of a file or directory. */
export async function addDirty(
  list: DirtyList,
  inode: Inode,
  counters: Counters,
): Promise<Failure | undefined> {
  const key = list.key()
  if (key === undefined) return undefined
  return list.raise(inode, new Dict().setBytes(key, encodeCounters(counters)))
}
