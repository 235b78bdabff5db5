/** LockTransfers: a holder's part in moving its POSIX locks with a file (formats/src/lock-transfer.ts). */

import {
  delay,
  Dict,
  type Fd,
  type Flock,
  type Gfid,
  type Inode,
  LockCommand,
  LockType,
  onBug,
  ROOT_CTX,
  type Subvolume,
} from '@ashlar/core'
import { LOCK_COPIED } from '@ashlar/formats'
import { awaitOutcome, destinationOf } from './migration-target.ts'
import { lockAsOwner } from './open-files.ts'
import { reopenAll } from './reopening.ts'
import type { Distribution } from '../volume.ts'

/** Attempts to learn how a migration has ended. Then the locks stay with the source. */
const OUTCOME_ATTEMPTS_MAX = 10
const OUTCOME_RETRY_MS = 1000

export class LockTransfers {
  readonly #volume: Distribution
  readonly #running = new Map<Gfid, { transfer: Transfer; done: Promise<void> }>()

  constructor(volume: Distribution) {
    this.#volume = volume
  }

  /** A brick of `source` has frozen the file's locks. It repeats the upcall until they are confirmed. */
  requested(gfid: Gfid, source: Subvolume): void {
    const { inodes, env } = this.#volume.self
    const running = this.#running.get(gfid)?.transfer
    if (running?.source === source) running.copy()
    const inode = inodes.find(gfid)
    if (running !== undefined || inode === undefined) return
    const transfer = new Transfer(this.#volume, inodes.ref(inode), source)
    const done = transfer
      .run()
      .catch(onBug(env, 'a transfer of locks'))
      .then(() => {
        this.#running.delete(gfid)
        inodes.unref(inode)
      })
    this.#running.set(gfid, { transfer, done })
  }

  /** Delays a change of the file's locks while they are on two subvolumes. */
  after<R>(inode: Inode, change: () => Promise<R>): Promise<R> {
    const running = this.#running.get(inode.gfid)
    return running === undefined ? change() : running.done.then(() => this.after(inode, change))
  }
}

class Transfer {
  readonly source: Subvolume
  readonly #volume: Distribution
  readonly #inode: Inode
  /** A lock of each owner that was requested on the destination, by referenced fd. */
  readonly #owners = new Map<Fd, Map<string, Flock>>()
  /** Undefined while no lock may be copied. */
  #destination: Subvolume | undefined
  #copying: Promise<void> | undefined

  constructor(volume: Distribution, inode: Inode, source: Subvolume) {
    this.#volume = volume
    this.#inode = inode
    this.source = source
  }

  async run(): Promise<void> {
    const volume = this.#volume
    const inode = this.#inode
    const { source } = this
    // A late upcall: the locks have already followed the file.
    if (![...inode.fds].some(fd => !fd.anonymous && volume.files.isUsableOn(fd, source))) return
    const destination = await destinationOf(volume, ROOT_CTX, { inode }, source, 'copying')
    if (destination === undefined || 'ok' in destination) return
    this.#destination = destination
    this.copy()
    const moved = await this.#hasMoved(destination)
    if (moved) {
      volume.states.set(inode, { cached: destination })
      await reopenAll(volume, ROOT_CTX, inode, destination)
    }
    for (const [fd, owners] of this.#owners) {
      // Another fop may have found the stub.
      const left: Subvolume =
        moved || volume.files.isUsableOn(fd, destination) ? source : destination
      if (left === destination) volume.files.copied(fd, undefined)
      for (const flock of owners.values())
        await lockAsOwner(left, fd, { ...flock, type: LockType.UNLCK, start: 0n, len: 0n })
      volume.files.forgetAhead(fd)
      fd.unref()
    }
  }

  /** A lock that fails stays unconfirmed, so the migrator does not commit. */
  copy(): void {
    if (this.#destination === undefined) return
    this.#copying ??= this.#copyTo(this.#destination)
      .catch(onBug(this.#volume.self.env, 'a copy of locks'))
      .then(() => (this.#copying = undefined))
  }

  async #copyTo(destination: Subvolume): Promise<void> {
    const { files } = this.#volume
    const copied = new Dict().setString(LOCK_COPIED, destination.name)
    for (const fd of Array.from(this.#inode.fds)) {
      if (fd.references === 0 || files.locksOf(fd).length === 0) continue
      if (!files.isUsableOn(fd, this.source)) continue
      let owners = this.#owners.get(fd)
      if (owners === undefined) this.#owners.set(fd.ref(), (owners = new Map()))
      if ((await files.openAhead(fd, destination)) !== undefined) continue
      for (const flock of files.locksOf(fd)) {
        // The fd has followed the file, and a late copy could undo an upgrade there.
        if (!files.isUsableOn(fd, this.source)) break
        owners.set(flock.lkOwner, flock)
        if (!(await lockAsOwner(destination, fd, flock)).ok) continue
        files.copied(fd, destination)
        await lockAsOwner(this.source, fd, flock, LockCommand.GETLK, copied)
      }
    }
  }

  async #hasMoved(destination: Subvolume): Promise<boolean> {
    const volume = this.#volume
    const migration = { inode: this.#inode, source: this.source, destination }
    // A confirmation must not reach the next migration, before which its lock is released.
    const stopCopying = async (): Promise<void> => {
      this.#destination = undefined
      await this.#copying
    }
    for (
      let attempt = 0;
      attempt < OUTCOME_ATTEMPTS_MAX && !volume.ended.signal.aborted;
      attempt++
    ) {
      const outcome = await awaitOutcome(volume, ROOT_CTX, migration, stopCopying)
      if (!('ok' in outcome)) return outcome === destination
      await delay(volume.self.env.clock, OUTCOME_RETRY_MS, volume.ended.signal)
    }
    return false
  }
}
