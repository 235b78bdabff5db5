/** Stamps: the times that each change has left on an inode, so that a power failure can undo them with it. */

import type { ModelInode, Time } from './inode.ts'
import type { Change } from './journal.ts'

interface Stamp {
  readonly mtime: Time
  readonly ctime: Time
  /** An overwrite in place changes no other metadata. Its times are a change of their own, which fdatasync skips. */
  readonly change: Pick<Change, 'serial' | 'durable'>
  readonly isOverwrite: boolean
}

export class Stamps {
  /** The first of an inode's stamps is on the disk. */
  readonly #stamps = new Map<ModelInode, Stamp[]>()

  /** Call before a change of the inode's times. */
  prepare(inode: ModelInode): void {
    if (this.#stamps.has(inode)) return
    this.#stamps.set(inode, [])
    this.add(inode, { serial: 0, durable: true })
  }

  /** Call after it. */
  add(inode: ModelInode, change: Stamp['change'], isOverwrite = false): void {
    this.#stamps.get(inode)?.push({ mtime: inode.mtime, ctime: inode.ctime, change, isOverwrite })
  }

  /** An fsync stores the times of the overwrites up to `serial`. */
  sync(inode: ModelInode, serial: number): void {
    const stamp = this.#stamps.get(inode)?.findLast(({ change }) => change.serial <= serial)
    if (stamp?.isOverwrite === true) stamp.change.durable = true
  }

  /** Call after the journal has decided which changes survive. It has committed all up to `committed`. */
  losePower(committed: number): void {
    for (const [inode, stamps] of this.#stamps) {
      const stored = stamps.findLast(({ change }) => change.durable || change.serial <= committed)
      const { mtime, ctime } = stored as Stamp
      Object.assign(inode, { mtime, ctime })
    }
    this.#stamps.clear()
  }
}
