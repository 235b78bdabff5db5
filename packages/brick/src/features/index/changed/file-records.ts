/** FileRecords: when the `ChangedRanges` of a large file begin, grow, are emptied and end. See README.md. */

import {
  type ContextKey,
  type Env,
  exceeds,
  type Gfid,
  gfidText,
  type Inode,
  limitOf,
  type XlatorSelf,
} from '@ashlar/core'
import { type Altered, ChangedRanges } from '@ashlar/formats'
import type { RecordStore } from './record-store.ts'
import { IDENTITY_BYTES, type StoredFile } from './stored-file.ts'

export interface FileRecordsDeps {
  readonly self: Pick<XlatorSelf, 'env' | 'contextKey' | 'inodes'>
  readonly store: RecordStore
  /** Undefined if the inode is no regular file, or cannot be read. */
  readonly inspect: (inode: Inode) => StoredFile | undefined
}

interface Recorded {
  readonly identity: Buffer
  readonly ranges: ChangedRanges
}

/**
 * A `small` or `large` file counts as wholly changed, like one with `none`. But once it is large and
 * clean, it gets a record.
 */
type State = Recorded | 'small' | 'large' | 'none'

export class FileRecords {
  readonly #deps: FileRecordsDeps
  readonly #env: Env
  readonly #store: RecordStore
  readonly #states: ContextKey<State>

  constructor(deps: FileRecordsDeps) {
    this.#deps = deps
    this.#env = deps.self.env
    this.#store = deps.store
    this.#states = deps.self.contextKey<State>()
  }

  /** True if the file has a record, or will get one when it is clean. */
  follows(inode: Inode): boolean {
    const state = this.#state(inode)
    return state !== 'none' && state !== 'small'
  }

  /** Call only if the file will differ from no other brick's unnoticed when it is next clean. */
  admit(inode: Inode): void {
    if (this.#state(inode) === 'none') this.#states.set(inode, 'small')
  }

  /** Call before a change. `length` is Infinity for a truncation. */
  changing(inode: Inode, offset: number, length: number, byHealer: boolean): void {
    const state = this.#state(inode)
    if (typeof state === 'object') {
      if (byHealer && !this.#update(inode, state, state.ranges.setHealing(true))) return
      this.#update(inode, state, state.ranges.add(offset, length))
    } else if (byHealer) this.#states.set(inode, 'none')
    else if (state === 'small') {
      const end = Number.isFinite(length) ? offset + length : offset
      if (exceeds(this.#env, 'unrecordedFileBytes', end)) this.#states.set(inode, 'large')
    }
  }

  /** Keeps the record from being emptied, or from beginning, until `healed`. */
  pin(inode: Inode): void {
    const state = this.#state(inode)
    if (typeof state !== 'object') return this.#states.set(inode, 'none')
    if (state.ranges.isPinned) return
    if (describes(state, this.#deps.inspect(inode)))
      this.#update(inode, state, state.ranges.setPinned(true))
    else this.discard(inode.gfid)
  }

  /** Call when a heal has made all bricks equal, except for changes that some brick has marked since. */
  healed(inode: Inode): void {
    const state = this.#state(inode)
    const blames = this.#deps.inspect(inode)?.blames !== false
    if (typeof state !== 'object') this.#states.set(inode, blames ? 'none' : 'large')
    else if (this.#update(inode, state, state.ranges.setHealing(false)) && !blames)
      this.#update(inode, state, state.ranges.setPinned(false))
    this.unmarked(inode)
  }

  /** Call when a mark has been removed. Empties the record if that was the last one. */
  unmarked(inode: Inode): void {
    if (!this.follows(inode)) return
    const file = this.#deps.inspect(inode)
    const state = this.#state(inode)
    if (file === undefined || (typeof state === 'object' && !describes(state, file)))
      return this.discard(inode.gfid)
    if (!file.isClean) return
    if (typeof state === 'object' && (state.ranges.isHealing || state.ranges.isPinned)) return
    if (!exceeds(this.#env, 'unrecordedFileBytes', file.size)) {
      this.discard(inode.gfid)
      return this.admit(inode)
    }
    const { identity, size, version } = file
    const ranges = ChangedRanges.none(size, version, limitOf(this.#env, 'changedRangeBytes', size))
    const name = gfidText(inode.gfid)
    this.#states.set(inode, { identity, ranges })
    if (this.#store.write(name, Buffer.concat([identity, ranges.bytes]), 0))
      this.#store.release(name)
    else this.discard(inode.gfid)
  }

  /** The next heal will compare the whole file. */
  discard(gfid: Gfid): void {
    const inode = this.#deps.self.inodes.find(gfid)
    if (inode !== undefined) this.#states.set(inode, 'none')
    if (!this.#store.isEmpty) this.#store.remove(gfidText(gfid))
  }

  /** For display. */
  peek(inode: Inode): ChangedRanges | undefined {
    const state = this.#state(inode)
    if (typeof state === 'object') return state.ranges
    return state === 'none' ? undefined : ChangedRanges.none(0, 0, 1)
  }

  /** For a heal. */
  async read(inode: Inode): Promise<ChangedRanges | undefined> {
    const state = this.#state(inode)
    const isValid =
      typeof state !== 'object' ||
      (describes(state, this.#deps.inspect(inode)) &&
        (await this.#store.isIntact(gfidText(inode.gfid))))
    if (!isValid) this.discard(inode.gfid)
    return this.peek(inode)
  }

  #state(inode: Inode): State {
    let state = this.#states.get(inode)
    if (state === undefined) this.#states.set(inode, (state = this.#load(inode)))
    return state
  }

  #load(inode: Inode): State {
    if (this.#store.isEmpty) return 'none'
    const name = gfidText(inode.gfid)
    const bytes = this.#store.read(name)
    const ranges = bytes && ChangedRanges.decode(bytes.subarray(IDENTITY_BYTES))
    const found = ranges && { identity: bytes.subarray(0, IDENTITY_BYTES), ranges }
    if (found !== undefined && describes(found, this.#deps.inspect(inode))) return found
    this.#store.remove(name)
    return 'none'
  }

  /** Returns false if the record had to be discarded. */
  #update({ gfid }: Inode, { ranges }: Recorded, altered: Altered): boolean {
    if (altered === undefined) return true
    const bytes = ranges.bytes.subarray(...altered)
    const isStored = this.#store.write(gfidText(gfid), bytes, IDENTITY_BYTES + altered[0])
    if (!isStored) this.discard(gfid)
    return isStored
  }
}

/** False if the file has been replaced, shortened, damaged or given a blame without a fop. */
function describes({ identity, ranges }: Recorded, file: StoredFile | undefined): boolean {
  if (file === undefined || file.isDamaged || (file.blames && !ranges.isPinned)) return false
  return identity.equals(file.identity) && file.size >= ranges.tail
}
