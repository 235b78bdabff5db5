/** The brick directory and the journal below a translator, for those that work on the disk directly. */

import type { Gfid, InodeTable, XlatorSelf } from '@ashlar/core'
import { snapshotHooksOf } from '../snapshot-hooks.ts'
import type { Journal } from './journal/journal.ts'
import type { Brick } from './posix/brick.ts'

export interface LocalStorage {
  readonly brick: Brick
  readonly journal: Journal
  /** Set by features/bitrot-stub: puts a file that fails its signature into quarantine. */
  verify?: (gfid: Gfid) => Promise<void>
}

const storages = new WeakMap<InodeTable, LocalStorage>()

export function shareStorage(storage: LocalStorage): void {
  snapshotHooksOf(storage.brick.self).disk = storage.brick
  storages.set(storage.brick.self.inodes, storage)
}

/** Undefined in a graph without storage/posix. */
export function storageOf({ inodes }: Pick<XlatorSelf, 'inodes'>): LocalStorage | undefined {
  return storages.get(inodes)
}
