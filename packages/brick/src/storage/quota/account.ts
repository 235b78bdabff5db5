/** Account: the usage of one directory tree on this brick, and the directory's limits. */

import type { Gfid } from '@ashlar/core'
import {
  addUsage,
  largerUsage,
  type LimitKind,
  type LimitRecord,
  noUsage,
  type Usage,
} from './protocol.ts'
import type { Scan } from './scan.ts'

export class Account {
  readonly gfid: Gfid
  readonly limits = new Map<LimitKind, LimitRecord>()
  /** The last scan's result and all changes since. Until a scan has ended it is an estimate. */
  counted: Usage = noUsage()
  exact = false
  /** Objects that the last scan has left out. */
  unreadable = 0
  scan: Scan | undefined
  /** The tree may share inodes with other trees, so its usage cannot simply be added to theirs. */
  hasLinks = true
  /** The deleted files of the tree that are still open. Scans and the checkpoint leave them out. */
  readonly deleted: Usage = noUsage()
  /** Growth of the running fops. */
  readonly reserved: Usage = noUsage()
  /** The usage that other bricks hold, as of the last totals. */
  elsewhere: Usage = noUsage()
  /** The volume's usage when the last totals arrived. */
  summed: Usage | undefined
  /** Monotonic. An account without limits is closed some time after this. */
  requestedAt = 0

  constructor(gfid: Gfid) {
    this.gfid = gfid
  }

  /** The usage of the objects that have an entry. */
  get treeUsage(): Usage {
    return largerUsage(this.counted, this.scan?.usage ?? noUsage())
  }

  get usage(): Usage {
    const usage = { ...this.treeUsage }
    addUsage(usage, this.deleted)
    return usage
  }

  /** Records a change of one inode's share. Undefined: the inode is not in the tree. */
  change(ino: number | bigint, before: Usage | undefined, after: Usage | undefined): void {
    if (before !== undefined) addUsage(this.counted, before, -1)
    if (after !== undefined) addUsage(this.counted, after)
    this.scan?.change(ino, before, after)
  }
}
