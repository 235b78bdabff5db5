/**
 * NameRecords: the names that this brick of a dispersed volume has changed in each dirty directory since it was
 * clean. They are in memory, and in a file while the brick is stopped. A dirty directory without a record is listed.
 */

import {
  type ContextKey,
  type Dict,
  exceeds,
  type Gfid,
  type Inode,
  type XlatorSelf,
} from '@ashlar/core'
import { decodeState, EC_DIRTY_KEY, isZeroPair, namesRecord, pairDifference } from '@ashlar/formats'
import * as z from 'zod/mini'
import type { RecordStore } from './record-store.ts'

const SAVED_NAME = 'names'
const saved = z.array(z.tuple([z.string(), namesRecord]))

type Self = Pick<XlatorSelf, 'env' | 'contextKey' | 'inodes'>

interface Names {
  advance: number
  readonly names: Set<string>
}

export class NameRecords {
  readonly #self: Self
  readonly #store: RecordStore
  readonly #records = new Map<Gfid, Names>()
  /** A name has changed without a dirty mark at the present version. GlusterFS's clients set no mark while all bricks are up. */
  readonly #hasUnmarkedChange: ContextKey<boolean>
  readonly #isMarked: ContextKey<boolean>
  #nameCount = 0

  constructor(self: Self, store: RecordStore) {
    this.#self = self
    this.#store = store
    this.#hasUnmarkedChange = self.contextKey<boolean>()
    this.#isMarked = self.contextKey<boolean>()
    for (const [gfid, { advance, names }] of this.#load()) {
      this.#records.set(gfid as Gfid, { advance, names: new Set(names) })
      this.#nameCount += names.length
    }
    store.remove(SAVED_NAME)
  }

  /** Call before an entry changes. */
  changing(directory: Gfid, name: string, byHealer: boolean): void {
    // A fop can outlast `save`.
    this.#store.remove(SAVED_NAME)
    const names = this.#records.get(directory)?.names
    if (names === undefined) {
      // A heal only repeats the changes of other bricks, which have recorded them.
      const inode = byHealer ? undefined : this.#self.inodes.find(directory)
      if (inode !== undefined && this.#isMarked.get(inode) !== true)
        this.#hasUnmarkedChange.set(inode, true)
    } else if (!names.has(name)) {
      this.#nameCount += 1
      if (exceeds(this.#self.env, 'changedNames', names.add(name).size)) this.discard(directory)
      this.#evict()
    }
  }

  /** Call after an xattrop of a directory has added `operand`, with the result `stored`. */
  counted(inode: Inode, operand: Dict, stored: Dict, byHealer: boolean): void {
    const { gfid } = inode
    const record = this.#records.get(gfid)
    const [added, { dirty }] = [decodeState(operand), decodeState(stored)]
    if (record !== undefined) record.advance += added.version[0]
    const isClean = stored.has(EC_DIRTY_KEY) && isZeroPair(dirty)
    if (stored.has(EC_DIRTY_KEY)) this.#isMarked.set(inode, !isClean)
    const raises = added.dirty.some(amount => amount > 0)
    // A healer's mark requests a comparison, as after a power failure.
    if (isClean || (raises && byHealer)) this.discard(gfid)
    else if (raises && isZeroPair(pairDifference(dirty, added.dirty))) {
      this.discard(gfid)
      if (!this.isInDoubt(gfid) && added.version[0] === 0)
        this.#records.set(gfid, { advance: 0, names: new Set() })
      this.#evict()
    }
    if (added.version[0] !== 0 || (isClean && byHealer && !isZeroPair(added.dirty)))
      this.#hasUnmarkedChange.set(inode, undefined)
  }

  isInDoubt(directory: Gfid): boolean {
    const inode = this.#self.inodes.find(directory)
    return inode === undefined || this.#hasUnmarkedChange.get(inode) === true
  }

  read(directory: Gfid): z.infer<typeof namesRecord> | null {
    const record = this.#records.get(directory)
    return record === undefined ? null : { advance: record.advance, names: [...record.names] }
  }

  discard(directory: Gfid): void {
    this.#nameCount -= this.#records.get(directory)?.names.size ?? 0
    this.#records.delete(directory)
  }

  save(): void {
    if (this.#records.size === 0) return
    const text = JSON.stringify([...this.#records.keys()].map(gfid => [gfid, this.read(gfid)]))
    if (!this.#store.write(SAVED_NAME, Buffer.from(text), 0)) this.#store.remove(SAVED_NAME)
  }

  #load(): z.infer<typeof saved> {
    const text = this.#store.read(SAVED_NAME)?.toString() ?? '[]'
    try {
      return saved.parse(JSON.parse(text))
    } catch {
      this.#self.env.log.warning(
        'the record of changed names is damaged, so heals will list directories',
      )
      return []
    }
  }

  #evict(): void {
    while (exceeds(this.#self.env, 'changedNamesOfBrick', this.#records.size + this.#nameCount))
      this.discard(this.#records.keys().next().value as Gfid)
  }
}
