/** ChangeRecords: assembles a brick's records of changed ranges and names. See README.md. */

import {
  type Fops,
  type Gfid,
  type Inode,
  layered,
  onBug,
  type Xlator,
  type XlatorSelf,
} from '@ashlar/core'
import { EC_DIRTY_KEY } from '@ashlar/formats'
import type { LocalStorage } from '../../../services.ts'
import { FileRecords } from './file-records.ts'
import { HealProgress } from './heal-progress.ts'
import { NameRecords } from './name-records.ts'
import { namesLayer } from './names-layer.ts'
import { type RangesDeps, rangesLayer } from './ranges-layer.ts'
import { RecordStore } from './record-store.ts'
import { type RoleOf, type StoredFile, storedFile } from './stored-file.ts'

export interface ChangeRecordsDeps {
  readonly self: Omit<XlatorSelf, 'options'>
  readonly brick: LocalStorage['brick']
  readonly roleOf: RoleOf
  /** True if the file may be dirty without a stored counter. */
  readonly isChanging: (inode: Inode) => boolean
}

export class ChangeRecords {
  readonly #deps: ChangeRecordsDeps
  readonly #ranges: RangesDeps
  /** Replicate has its granular index instead. */
  readonly #names: NameRecords | undefined

  constructor(deps: ChangeRecordsDeps) {
    const { self, brick, roleOf } = deps
    const store = new RecordStore(self.env, brick.root, brick.custody)
    const isDispersed = roleOf(EC_DIRTY_KEY) === 'mark'
    this.#deps = deps
    this.#names = isDispersed ? new NameRecords(self, store) : undefined
    this.#ranges = {
      inodes: self.inodes,
      store,
      files: new FileRecords({ self, store, inspect: inode => this.#inspect(inode) }),
      progress: new HealProgress(self),
      roleOf,
      isDispersed,
      hasLostPower: brick.custody.lastStop === 'power-failure',
    }
  }

  layer(index: Xlator): Xlator {
    const { self, brick } = this.#deps
    const { store } = this.#ranges
    const names = this.#names
    const below = (inner: Xlator): Fops => ({ ...self.child, ...inner })
    // A brick's inode table knows a type only after a lookup.
    const isDirectory = (inode: Inode): boolean =>
      inode.isRoot || brick.state(inode).directory === true
    return layered(
      index,
      inner => rangesLayer(below(inner), this.#ranges),
      inner =>
        names
          ? namesLayer(below(inner), { names, store, isDirectory, custody: brick.custody })
          : {},
      inner => ({
        start() {
          store.removeInvalid().catch(onBug(self.env, 'removing old records of changes'))
          return inner.start?.()
        },
        stop() {
          names?.save()
          store.close()
          return inner.stop?.()
        },
      }),
    )
  }

  /** Call when an inode has been deleted. */
  gone(gfid: Gfid): void {
    this.#ranges.files.discard(gfid)
    this.#names?.discard(gfid)
  }

  #inspect(inode: Inode): StoredFile | undefined {
    const { brick, roleOf, isChanging } = this.#deps
    const file = storedFile(brick, inode, roleOf)
    return file && { ...file, isClean: file.isClean && !isChanging(inode) }
  }
}
