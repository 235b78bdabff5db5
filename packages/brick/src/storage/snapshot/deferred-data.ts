/**
 * DeferredData: the file data that a snapshot's tree still lacks. It is copied after the release,
 * so that the pause does not depend on it. A fop that would destroy such data waits for its copy.
 */

import { Errno, type Gfid, gfidText, Mutex, NULL_GFID, type Range, RangeSet } from '@ashlar/core'
import type { Item } from '@ashlar/formats'
import * as sys from '@ashlar/sys'
import { openFile, statOf } from '../disk.ts'
import type { Attributes } from '../mirror/commands.ts'
import { copyRange, STEP_BYTES } from '../mirror/local-copy.ts'
import type { FileChange, LocalMirror } from '../mirror/local-mirror.ts'
import { BLOCK_BYTES } from '../mirror/pending-changes.ts'
import type { Tree } from '../posix/tree.ts'

/** Beyond either limit some data is copied before the cut, which bounds the memory. */
const FILES_MAX = 10_000
const BYTES_MAX = 256 * 1024 * 1024
/** A file with more pending data is kept open when it is deleted, instead of being copied first. */
const PINNED_BYTES_MIN = 256 * 1024
const PINNED_FILES_MAX = 128

class PendingFile {
  readonly gfid: Gfid
  readonly ranges = new RangeSet()
  /** Serializes the copies, and keeps the fops that wait for them in their order. */
  readonly mutex = new Mutex()
  /** Tasks that hold the mutex or wait for it. */
  tasks = 0
  size: number
  attributes: Attributes
  /** A descriptor of the source that outlives its last link. */
  pinned: number | undefined

  constructor({ gfid, size, attributes }: FileChange) {
    this.gfid = gfid
    this.size = size
    this.attributes = attributes
  }
}

export class DeferredData {
  /** After the cut, a source that is missing is an error. Before, its removal is in the journal. */
  isCut = false
  readonly #source: Tree
  readonly #mirror: LocalMirror
  readonly #step: (bytes: number) => void
  readonly #files = new Map<Gfid, PendingFile>()
  #bytes = 0
  #pinned = 0

  constructor(source: Tree, mirror: LocalMirror, step: (bytes: number) => void) {
    this.#source = source
    this.#mirror = mirror
    this.#step = step
  }

  get isEmpty(): boolean {
    return this.#files.size === 0
  }

  get isLarge(): boolean {
    return this.#files.size > FILES_MAX || this.#bytes > BYTES_MAX
  }

  /** Returns false if the file has no data to copy. No copy may be running. */
  add(change: FileChange): boolean {
    const known = this.#files.get(change.gfid)
    if (known === undefined && change.ranges.length === 0) return false
    const file = known ?? new PendingFile(change)
    this.#files.set(change.gfid, file)
    this.#bytes -= file.ranges.bytes
    for (const [start, end] of change.ranges) file.ranges.add(start, end)
    // The target is resized later, so it may still have data that a truncation has removed.
    file.ranges.add(file.size, change.size)
    file.ranges.take(change.size, Number.POSITIVE_INFINITY)
    this.#bytes += file.ranges.bytes
    file.size = change.size
    file.attributes = change.attributes
    return true
  }

  /** Copies one step of the oldest file, and completes the file if that was its last. */
  async copyNext(): Promise<void> {
    const file = this.#files.values().next().value
    if (file === undefined) return
    await this.#exclusively(file, async () => {
      await this.#copy(file, false, source => {
        const [start, end] = file.ranges.first ?? [0, 0]
        const data = sys.lseek(source, start, sys.SEEK_DATA)
        return [0, data === -Errno.ENXIO ? end : Math.max(start, data) + STEP_BYTES]
      })
    })
    // A fop that arrives must queue behind those that are waiting.
    while (file.ranges.first === undefined && file.tasks > 0) await file.mutex.idle()
    if (file.ranges.first !== undefined) return
    this.#mirror.setAttributes(file.gfid, file.attributes)
    this.#forget(file)
  }

  /** Copies what these changes would destroy. Returns undefined if they can run immediately. */
  protect(items: readonly Item[]): Promise<unknown> | undefined {
    const waits: Promise<void>[] = []
    for (const item of items) {
      const gfid = item.kind === 'entry' ? item.previous : item.gfid
      const file = gfid === NULL_GFID ? undefined : this.#files.get(gfid)
      if (file === undefined) continue
      const range = this.#endangered(file, item)
      if (file.tasks === 0 && !file.ranges.overlaps(...range)) continue
      waits.push(
        this.#exclusively(file, async () => {
          if (file.ranges.overlaps(...range)) await this.#copy(file, true, () => range)
        }),
      )
    }
    return waits.length === 0 ? undefined : Promise.all(waits)
  }

  /** Waits for the running copies, and forgets the rest. */
  async close(): Promise<void> {
    for (const file of this.#files.values()) {
      while (file.tasks > 0) await file.mutex.idle()
      this.#forget(file)
    }
  }

  #endangered(file: PendingFile, item: Item): Range {
    if (item.kind === 'range') {
      const end = Math.ceil((item.offset + item.length) / BLOCK_BYTES) * BLOCK_BYTES
      return [item.offset - (item.offset % BLOCK_BYTES), end]
    }
    return item.kind === 'object' || this.#pin(file) ? [0, 0] : [0, Number.POSITIVE_INFINITY]
  }

  #pin(file: PendingFile): boolean {
    if (file.pinned !== undefined) return true
    if (file.ranges.bytes < PINNED_BYTES_MIN || this.#pinned === PINNED_FILES_MAX) return false
    file.pinned = this.#open(file)
    if (file.pinned !== undefined) this.#pinned += 1
    return file.pinned !== undefined
  }

  #forget(file: PendingFile): void {
    if (!this.#files.delete(file.gfid) || file.pinned === undefined) return
    sys.closeRemoved([file.pinned])
    this.#pinned -= 1
  }

  #open({ gfid }: PendingFile): number | undefined {
    const path = this.#source.handles.path(gfid)
    return statOf(sys.AT_FDCWD, path) && openFile(this.#source, path, sys.O.RDONLY)
  }

  #exclusively(file: PendingFile, task: () => Promise<void>): Promise<void> {
    file.tasks += 1
    return file.mutex.run(async () => {
      try {
        await task()
      } finally {
        file.tasks -= 1
      }
    })
  }

  /** Gives the target its size, and copies the pending data within the range that `select` returns. */
  async #copy(
    file: PendingFile,
    urgent: boolean,
    select: (source: number) => Range,
  ): Promise<void> {
    const take = (range: Range): Range[] => {
      const taken = file.ranges.take(...range)
      for (const [start, end] of taken) this.#bytes -= end - start
      return taken
    }
    const { pinned } = file
    const target = this.#mirror.openTarget(file.gfid, file.size)
    let source: number | undefined
    try {
      if (target !== undefined && file.ranges.first !== undefined) {
        source = pinned ?? this.#open(file)
        if (source === undefined && this.isCut)
          throw new Error(`the file ${gfidText(file.gfid)} was removed before it was copied`)
      }
      if (target === undefined || source === undefined)
        return void take([0, Number.POSITIVE_INFINITY])
      for (const range of take(select(source)))
        await copyRange({ source, target, step: this.#step, urgent }, range)
    } finally {
      if (source !== undefined && source !== pinned) sys.close(source)
      if (target !== undefined) sys.close(target)
    }
  }
}
