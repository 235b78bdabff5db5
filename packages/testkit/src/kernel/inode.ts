/** What the kernel's model keeps of an inode, a dentry and an open file. */

import type { Iatt } from '@ashlar/core'

/** A lock for readers and writers that is granted in order, so a waiting writer holds up later readers. */
export class FairLock {
  readonly #queue: { readonly isShared: boolean; readonly grant: () => void }[] = []

  take(mode: 'shared' | 'exclusive'): Promise<Disposable> {
    return new Promise(resolve => {
      const release = (): void => {
        this.#queue.splice(this.#queue.indexOf(request), 1)
        this.#grant()
      }
      const request = {
        isShared: mode === 'shared',
        grant: () => resolve({ [Symbol.dispose]: release }),
      }
      this.#queue.push(request)
      this.#grant()
    })
  }

  #grant(): void {
    for (const [index, { isShared, grant }] of this.#queue.entries()) {
      if (isShared || index === 0) grant()
      if (!isShared) return
    }
  }
}

export interface Page {
  readonly data: Buffer
  isUptodate: boolean
  /** Resolves when the request that has locked the page has ended. */
  locked: Promise<unknown> | undefined
}

export interface Dentry {
  readonly inode: KernelInode
  directory: KernelInode
  name: string
  validUntil: number
}

export interface ListedEntry {
  readonly name: string
  readonly offset: bigint
}

export interface Listing {
  readonly entries: ListedEntry[]
  isComplete: boolean
  /** The directory's `contentVersion` when the listing began. */
  readonly version: string
}

/** The attributes that the kernel invalidates separately. `SIZE` includes the mtime, and `MODE` the owner. */
export const Attributes = { ATIME: 1, CTIME: 2, SIZE: 4, MODE: 8, ALL: 15 } as const

export class KernelInode {
  readonly nodeid: number
  /** `i_rwsem`. */
  readonly lock = new FairLock()
  readonly dentries = new Set<Dentry>()
  /** `d_parent` of a directory. It outlives the dentry's removal, and orders the locks of a rename. */
  parent: KernelInode | undefined
  readonly children = new Map<string, Dentry>()
  /** The names whose first lookup is running. */
  readonly lookups = new Map<string, Promise<unknown>>()
  readonly pages = new Map<number, Page>()
  stat: Iatt
  validUntil = 0
  /** Bits of `Attributes`. */
  invalid = 0
  /** A reply to a request that is older than this leaves the attributes alone. */
  version = 0
  /** A write or truncate is changing the size. */
  isResizing = false
  /** A directory that this mount has removed. */
  isDead = false
  nlookup = 0
  /** By system calls and open files. */
  references = 0
  listing: Listing | undefined
  target: string | undefined
  #entryChanges = 0

  constructor(nodeid: number, stat: Iatt) {
    this.nodeid = nodeid
    this.stat = stat
  }

  get isDirectory(): boolean {
    return this.stat.isDirectory
  }

  get contentVersion(): string {
    return `${this.#entryChanges} ${this.stat.mtime} ${this.stat.mtimeNsec}`
  }

  entriesChanged(): void {
    this.invalid |= Attributes.CTIME | Attributes.SIZE
    this.#entryChanges += 1
  }

  /** Waits for each page that is locked. */
  async dropPages(): Promise<void> {
    this.listing = this.target = undefined
    for (const [index, page] of [...this.pages]) {
      while (page.locked !== undefined) await page.locked
      if (this.pages.get(index) === page) this.pages.delete(index)
    }
  }
}

/** An open file description, which `dup` and `fork` share. */
export interface KernelFile {
  readonly inode: KernelInode
  readonly fh: number
  readonly flags: number
  /** `FOPEN_*` */
  readonly openFlags: number
  references: number
  /** Resolves when its reads in the background have ended. */
  reading?: Promise<unknown>
}
