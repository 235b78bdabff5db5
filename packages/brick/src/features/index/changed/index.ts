/** ChangeRecords: assembles a brick's records of changed ranges and names. See README.md. */

import {
  type Fops,
  type Gfid,
  type Inode,
  layered,
  onBug,
  parseGfid,
  type Xlator,
  type XlatorSelf,
} from '@ashlar/core'
import { bytesIn, EC_DIRTY_KEY, scopeOf } from '@ashlar/formats'
import * as sys from '@ashlar/sys'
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
  readonly isSigned: (gfid: Gfid) => boolean
  /** The entries of the heal index. */
  readonly pending: () => Iterable<string>
}

export interface IndexControl {
  /** Estimates the data that this brick's pending heals have left. Null if they are too many to count. */
  'heal-bytes'(): Promise<number | null>
}

const COUNTED_HEALS_MAX = 1000
/** Each can read the disk. */
const FILES_PER_TICK = 8
/** A count is reused for this multiple of the time that it took. */
const REST_FACTOR = 100
const COUNT_KEPT_MS_MAX = 60_000

/** The bytes that are left to heal, by the name of the file's entry in the index. */
type BytesByEntry = ReadonlyMap<string, number>

export class ChangeRecords {
  readonly #deps: ChangeRecordsDeps
  readonly #ranges: RangesDeps
  /** Replicate has its granular index instead. */
  readonly #names: NameRecords | undefined
  #count: { readonly bytes: Promise<BytesByEntry | null>; validUntil: number } | undefined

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
      isSigned: deps.isSigned,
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
        control: { 'heal-bytes': () => this.#healBytes() } satisfies IndexControl,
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

  /** A count can be a minute old, so the files that have been healed since then are left out. */
  async #healBytes(): Promise<number | null> {
    const counted = await this.#recentCount()
    if (counted === null || this.#ranges.store.isClosed) return null
    let bytes = 0
    let listed = 0
    for (const name of this.#deps.pending()) {
      if (parseGfid(name) !== undefined && ++listed > COUNTED_HEALS_MAX) return null
      bytes += counted.get(name) ?? 0
    }
    return bytes
  }

  #recentCount(): Promise<BytesByEntry | null> {
    const { clock } = this.#deps.self.env
    const began = clock.monotonic()
    if (this.#count !== undefined && began < this.#count.validUntil) return this.#count.bytes
    const count = (this.#count = {
      bytes: this.#countBytes(),
      validUntil: Number.POSITIVE_INFINITY,
    })
    return count.bytes.finally(() => {
      count.validUntil =
        began + Math.min(COUNT_KEPT_MS_MAX, (clock.monotonic() - began) * REST_FACTOR)
    })
  }

  async #countBytes(): Promise<BytesByEntry | null> {
    const { files, progress, inodes } = this.#ranges
    const entries: [string, Gfid][] = []
    for (const name of this.#deps.pending()) {
      const gfid = parseGfid(name)
      if (gfid !== undefined && entries.push([name, gfid]) > COUNTED_HEALS_MAX) return null
    }
    const bytes = new Map<string, number>()
    for (const [n, [name, gfid]] of entries.entries()) {
      if (n % FILES_PER_TICK === 0) await sys.nextTurn()
      if (this.#ranges.store.isClosed) return null
      const inode = inodes.obtain(gfid)
      const file = this.#inspect(inode)
      if (file === undefined || file.isClean) continue
      const record = files.peek(inode)
      const changed = record ? bytesIn(scopeOf([record]), file.size) : file.size
      bytes.set(name, progress.bytesLeft(inode) ?? changed)
    }
    return bytes
  }

  #inspect(inode: Inode): StoredFile | undefined {
    const { brick, roleOf, isChanging } = this.#deps
    const file = storedFile(brick, inode, roleOf)
    return file && { ...file, isClean: file.isClean && !isChanging(inode) }
  }
}
