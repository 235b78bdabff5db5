/**
 * FileSystem: a tree of inodes, and the changes of it. Each change passes through the journal, so that
 * a power failure can undo it. The callers check that a change is permitted.
 */

import { type Clock, S_IFDIR } from '@ashlar/core'
import { type Attributes, type ModelEntry, ModelInode } from './inode.ts'
import { type Change, type Dice, type FileSystemType, Journal } from './journal.ts'
import type { Edit } from './pages.ts'
import { Stamps } from './stamps.ts'

/** The longest interval between two commits, by default. */
const COMMIT_MS = { xfs: 30_000, ext4: 5000, btrfs: 30_000 } as const
/** Linux writes a dirty page back after 30 s, and looks for such pages every 5 s. */
const WRITEBACK_MS = 35_000
/** The cookies 1 and 2 belong to `.` and `..`. */
const FIRST_COOKIE = 3

/** A name in a directory. */
export interface Slot {
  readonly parent: ModelInode
  readonly name: string
}

export class FileSystem {
  readonly type: FileSystemType
  readonly root: ModelInode
  /** Counts all changes. A sync covers those up to the value at its start. */
  serial = 0
  readonly #clock: Clock
  readonly #journal: Journal
  readonly #stamps = new Stamps()
  readonly #dirty = new Set<ModelInode>()
  /** The time of each change, by serial. */
  readonly #times: number[] = [Number.NEGATIVE_INFINITY]
  #inodes = 1
  #cookies = FIRST_COOKIE

  constructor(type: FileSystemType, clock: Clock) {
    this.type = type
    this.#clock = clock
    this.#journal = new Journal(type)
    this.root = this.createInode(S_IFDIR | 0o755)
    this.root.links = 1
  }

  createInode(mode: number): ModelInode {
    return new ModelInode(++this.#inodes, mode, this.#clock.wall())
  }

  /** Atomically makes each name lead to an inode, or removes it. */
  setEntries(...settings: readonly (readonly [Slot, ModelInode | undefined])[]): void {
    const steps = settings.map(([slot, inode]) => ({
      slot,
      before: slot.parent.entries.get(slot.name),
      after: inode && { inode, cookie: this.#cookies++ },
    }))
    const parents = steps.map(({ slot }) => slot.parent)
    const objects = steps.flatMap(({ before, after }) =>
      [before?.inode ?? [], after?.inode ?? []].flat(),
    )
    const now = this.#clock.wall()
    const inodes = [...parents, ...objects]
    for (const inode of inodes) this.#stamps.prepare(inode)
    for (const parent of parents) parent.mtime = parent.ctime = now
    for (const object of objects) object.ctime = now
    const names = steps.map(({ slot }) => `${slot.parent.ino}/${slot.name}`)
    const isUnlink = steps.every(
      ({ before, after }) => !after && before?.inode.isDirectory === false,
    )
    if (isUnlink && this.type === 'btrfs') this.#commitOld()
    const change = this.#journal.add(
      {
        apply: () => steps.forEach(({ slot, after }) => put(slot, after)),
        undo: () => steps.forEach(({ slot, before }) => put(slot, before)),
        inodes: inodes.map(({ ino }) => ino),
        writes: [
          ...names,
          ...steps.flatMap(({ slot, after }) => (after ? [] : `removals ${slot.parent.ino}`)),
          ...steps.flatMap(({ before }) => (before ? `unlinks ${before.inode.ino}` : [])),
          ...objects.filter(each => each.isDirectory).map(({ ino }) => `place ${ino}`),
        ],
        needs: [
          ...parents.map(({ ino }) => `place ${ino}`),
          ...objects.flatMap(({ ino }) => [`attributes ${ino}`, `removals ${ino}`]),
        ],
        unlinks: isUnlink ? names[0] : undefined,
        forData: objects.some(({ links }) => links === 0),
      },
      this.#next(),
    )
    for (const inode of inodes) this.#stamps.add(inode, change)
  }

  setAttributes(inode: ModelInode, after: Partial<Attributes>): void {
    const keys = Object.keys(after) as (keyof Attributes)[]
    const before = Object.fromEntries(keys.map(key => [key, inode[key]]))
    this.#changeInode(
      inode,
      () => Object.assign(inode, after),
      () => Object.assign(inode, before),
    )
  }

  /** Without a value, removes the xattr. */
  setXattr(inode: ModelInode, name: string, value: Buffer | undefined): void {
    const set = (to: Buffer | undefined) => () =>
      to === undefined ? inode.xattrs.delete(name) : inode.xattrs.set(name, to)
    this.#changeInode(inode, set(value), set(inode.xattrs.get(name)))
  }

  edit(inode: ModelInode, edit: Edit): void {
    const inPlace =
      this.type !== 'btrfs' &&
      edit.kind === 'write' &&
      inode.content.cached.covers(edit.offset, edit.data.length)
    const change = inPlace ? undefined : this.#changeAllocation(inode)
    const serial = this.#next()
    inode.content.edit(edit, serial, change)
    this.#stamps.prepare(inode)
    inode.mtime = inode.ctime = this.#clock.wall()
    this.#stamps.add(inode, change ?? { serial, durable: false }, inPlace)
    this.#dirty.add(inode)
  }

  /** fsync, or with `dataOnly` fdatasync, of the changes up to `serial`. */
  sync(inode: ModelInode, serial: number, dataOnly: boolean): void {
    // Blocks are allocated during the writeback, which is then the inode's latest change.
    const allocates = this.#dirty.has(inode) && inode.content.writeBack(serial)
    const upTo = allocates && this.type !== 'btrfs' ? this.#changeAllocation(inode).serial : serial
    this.#journal.sync(inode.ino, upTo, dataOnly)
    if (!dataOnly) this.#stamps.sync(inode, serial)
  }

  /** syncfs. */
  syncAll(serial = this.serial): void {
    this.#writeBack(serial)
    this.#journal.commit(serial)
  }

  /** Commits the journal without writing any data back, as the kernel may do at any time. */
  commitJournal(): void {
    this.#journal.commit(this.serial)
  }

  /** Stores the data that the kernel has written back by now. The model does that only when it matters. */
  writeBackOld(): void {
    this.#writeBack(this.#serialAt(WRITEBACK_MS))
  }

  /** As memory pressure does. */
  evictCleanPages(): void {
    for (const { content } of this.#dirty) content.cached = content.uncached()
  }

  /** Returns a description of the loss. */
  losePower(dice: Dice): string {
    this.writeBackOld()
    this.#commitOld()
    const undone = this.#journal.losePower(dice)
    this.#stamps.losePower(this.#journal.committed)
    const dirty = [...this.#dirty].filter(({ content }) => content.isDirty).length
    for (const { content } of this.#dirty) content.losePower(dice)
    this.#dirty.clear()
    return `${undone} changes of metadata are undone, ${dirty} files had unsynced data`
  }

  #serialAt(ageMs: number): number {
    return this.#times.findLastIndex(time => time <= this.#clock.monotonic() - ageMs)
  }

  #commitOld(): void {
    this.#journal.commit(this.#serialAt(COMMIT_MS[this.type]))
  }

  #writeBack(serial: number): void {
    for (const { content } of this.#dirty) content.writeBack(serial)
  }

  #changeAllocation(inode: ModelInode): Change {
    const nothing = (): void => {}
    return this.#changeInode(inode, nothing, nothing, true)
  }

  #changeInode(inode: ModelInode, apply: () => void, undo: () => void, forData = false): Change {
    const { ino } = inode
    this.#stamps.prepare(inode)
    if (!forData) inode.ctime = this.#clock.wall()
    const writes = [`${forData ? 'allocation' : 'attributes'} ${ino}`]
    const effect = { apply, undo, inodes: [ino], writes, needs: [], forData }
    const change = this.#journal.add(effect, this.#next())
    this.#stamps.add(inode, change)
    return change
  }

  #next(): number {
    this.#times.push(this.#clock.monotonic())
    return ++this.serial
  }
}

function put({ parent, name }: Slot, entry: ModelEntry | undefined): void {
  const old = parent.entries.get(name)
  if (old !== undefined) old.inode.links -= 1
  parent.entries.delete(name)
  if (entry === undefined) return
  parent.entries.set(name, entry)
  entry.inode.links += 1
  entry.inode.parent = parent
}
