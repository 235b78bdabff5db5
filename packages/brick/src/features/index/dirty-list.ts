/**
 * DirtyList: a brick's record of inodes whose replicas may differ although no brick is blamed: the
 * dirty index, and the dirty counters.
 */

import { Dict, type Failure, type Inode, type InodeTable } from '@ashlar/core'
import { type Counters, encodeCounters } from '@ashlar/formats'

export interface DirtyList {
  readonly inodes: InodeTable
  /** Name of the dirty counter; undefined on volumes that have none. */
  key(): string | undefined
  add(inode: Inode): Listed
  remove(inode: Inode): void
  /** Adds counters to what the brick has stored. */
  raise(inode: Inode, dict: Dict): Promise<Failure | undefined>
}

/** `there`: it was already in the index. `refused`: the index entry could not be created. */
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
