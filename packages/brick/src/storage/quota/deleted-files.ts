/**
 * DeletedFiles: charges each deleted file that is still open to the directory of its last entry.
 * No scan can find such a file, so the accounts hold this usage apart from that of their trees.
 */

import { type Gfid, gfidText, type Inode, parseGfid, ROOT_GFID } from '@ashlar/core'
import type { Brick } from '../posix/brick.ts'
import type { Account } from './account.ts'
import { HEIR_KEY } from './format.ts'
import { addUsage, type Usage } from './protocol.ts'
import type { TrackedFile } from './tracked.ts'

type AccountsOf = (parents: readonly Gfid[]) => readonly Account[]

interface Charge {
  readonly file: TrackedFile
  readonly accounts: readonly Account[]
  readonly usage: Usage
}

/** Anonymous fds last only for one fop, and do not keep a deleted file on the disk. */
export function isOpen(inode: Inode | undefined): boolean {
  return inode?.fds.values().some(fd => !fd.anonymous) === true
}

export class DeletedFiles {
  readonly #brick: Brick
  readonly #accountsOf: AccountsOf
  readonly #charges = new Map<Gfid, Charge>()

  constructor(brick: Brick, accountsOf: AccountsOf) {
    this.#brick = brick
    this.#accountsOf = accountsOf
  }

  get(gfid: Gfid): TrackedFile | undefined {
    return this.#charges.get(gfid)?.file
  }

  /** Books the file's present usage and directory, in place of the earlier ones. */
  charge(file: TrackedFile): void {
    this.#refund(file.gfid)
    const { usage } = file
    const accounts = this.#accountsOf(file.parents)
    for (const { deleted } of accounts) addUsage(deleted, usage)
    this.#charges.set(file.gfid, { file, accounts, usage })
  }

  drop(gfid: Gfid): void {
    const file = this.get(gfid)
    // A fop that is still running must not book the file again.
    if (file !== undefined) file.parents = []
    this.#refund(gfid)
  }

  #refund(gfid: Gfid): void {
    const charge = this.#charges.get(gfid)
    if (charge === undefined) return
    for (const { deleted } of charge.accounts) addUsage(deleted, charge.usage, -1)
    this.#charges.delete(gfid)
  }

  /** Call when the accounts above any directory have changed. */
  regroup(): void {
    for (const { file } of this.#charges.values().toArray()) this.charge(file)
  }

  /** `heir` takes over the files of the directories that were just removed from it. */
  bequeath(heir: Gfid, isRemoved = (directory: Gfid): boolean => !this.#exists(directory)): void {
    const { handles, xattrs } = this.#brick
    for (const { file } of this.#charges.values().toArray()) {
      if (!file.parents.some(isRemoved)) continue
      file.parents = [heir]
      // If this fails, the file counts only against the root after the brick's next start.
      xattrs.set(handles.unlinkedPath(file.gfid), HEIR_KEY, Buffer.from(gfidText(heir)), 0)
      this.charge(file)
    }
  }

  /** The directory of a file that a client has reopened. `recorded`: from its name records. */
  directoryOf(gfid: Gfid, recorded: readonly Gfid[]): Gfid {
    const { handles, xattrs } = this.#brick
    const stored = xattrs.get(handles.unlinkedPath(gfid), HEIR_KEY)
    const heir = typeof stored === 'number' ? undefined : parseGfid(stored.toString())
    return [...recorded, heir ?? ROOT_GFID].find(each => this.#exists(each)) ?? ROOT_GFID
  }

  #exists(directory: Gfid): boolean {
    return this.#brick.handles.pathOf(directory) !== undefined
  }
}
