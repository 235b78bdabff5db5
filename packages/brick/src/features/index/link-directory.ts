/**
 * A directory of names without content: every entry is a hard link to one empty base file, so that
 * thousands of entries take a directory's space and no inodes.
 * Format: xlators/features/index/src/index.c.
 */

import { type Dirent, Errno, type Gfid, gfidText, type Random } from '@ashlar/core'
import * as sys from '@ashlar/sys'
import { closing } from '../../closing.ts'
import { SEAL_NAME } from './changed/record-store.ts'

/** Entries that are removed before yielding to the event loop. */
const REMOVED_PER_TICK = 64

/** `indices/xattrop`, `indices/dirty`, or the directories of `indices/entry-changes`. */
export class LinkDirectory {
  readonly path: string
  readonly #prefix: string
  readonly #random: Random
  readonly #mode: number
  readonly #changed: ((folder: string, name: string) => void) | undefined
  /** Base file in use: a new one each time the brick starts. */
  #base: string

  /**
   * `kind` and `start` name the base file: `xattrop-<uuid>`. The directory is created with its
   * first entry.
   */
  constructor(options: {
    path: string
    kind: string
    start: Gfid
    random: Random
    mode: number
    /** Called before an entry is added or removed. */
    changed?: (folder: string, name: string) => void
  }) {
    this.#changed = options.changed
    this.path = options.path
    this.#prefix = `${options.kind}-`
    this.#random = options.random
    this.#mode = options.mode
    this.#base = this.#baseName(options.start)
  }

  /** True for names of base files, which are no entries. */
  isBase(name: string): boolean {
    return name.startsWith(this.#prefix)
  }

  /** Creates the entry `name`, below `folder` if one is given. 0, 1 if it exists, or −errno. */
  add(name: string, folder = ''): number {
    this.#changed?.(folder, name)
    const target = this.#entry(name, folder)
    let result = this.#link(target)
    if (result === -Errno.EMLINK) {
      this.#base = this.#baseName(this.#random.uuid())
      result = -Errno.ENOENT
    }
    // The base file is created on first use; the folder may be missing too.
    if (result === -Errno.ENOENT) {
      if (sys.statat(sys.AT_FDCWD, target, new sys.Stat()) === 0) return 1
      sys.mkdirat(sys.AT_FDCWD, this.path, this.#mode)
      if (folder !== '') sys.mkdirat(sys.AT_FDCWD, `${this.path}/${folder}`, this.#mode)
      const made = this.#makeBase()
      if (made !== 0 && made !== -Errno.EEXIST) return made
      result = this.#link(target)
    }
    return result === -Errno.EEXIST ? 1 : result
  }

  /** 0, or −errno: −ENOENT when there is no such entry. */
  remove(name: string, folder = ''): number {
    this.#changed?.(folder, name)
    return sys.unlinkat(sys.AT_FDCWD, this.#entry(name, folder))
  }

  /** Removes a folder, to which nothing is added any more, with its entries. 0 or −errno. */
  async removeFolder(folder: string): Promise<number> {
    const path = `${this.path}/${folder}`
    let count = 0
    for (const { name } of entriesOf(path)) {
      if (count++ % REMOVED_PER_TICK === 0) await sys.nextTurn()
      this.remove(name, folder)
    }
    return sys.unlinkat(sys.AT_FDCWD, path, sys.AT_REMOVEDIR)
  }

  /** The entries. Base files of earlier starts that nothing links to any more are deleted. */
  *names(): IterableIterator<string> {
    for (const entry of entriesOf(this.path)) if (this.keep(entry)) yield entry.name
  }

  /**
   * True if a listing should show the entry. Deletes old base files without links as a side effect.
   */
  keep(entry: Dirent): boolean {
    if (entry.name === '.' || entry.name === '..' || entry.name === SEAL_NAME) return false
    if (!this.isBase(entry.name)) return true
    const path = `${this.path}/${entry.name}`
    const stat = new sys.Stat()
    if (
      entry.name !== this.#base &&
      sys.statat(sys.AT_FDCWD, path, stat) === 0 &&
      stat.nlink === 1
    ) {
      sys.unlinkat(sys.AT_FDCWD, path)
    }
    return false
  }

  /** 0, −EEXIST or −errno. It needs O_EXCL: with mode 0, not even its owner could open it again. */
  #makeBase(): number {
    const flags = sys.O.CREAT | sys.O.EXCL | sys.O.CLOEXEC
    const fd = sys.openat(sys.AT_FDCWD, this.#basePath, flags, 0)
    if (fd < 0) return fd
    sys.close(fd)
    return 0
  }

  #link(target: string): number {
    return sys.linkat(sys.AT_FDCWD, this.#basePath, sys.AT_FDCWD, target)
  }

  #entry(name: string, folder: string): string {
    return folder === '' ? `${this.path}/${name}` : `${this.path}/${folder}/${name}`
  }

  get #basePath(): string {
    return `${this.path}/${this.#base}`
  }

  #baseName(uuid: Gfid): string {
    return `${this.#prefix}${gfidText(uuid)}`
  }
}

/** Yields nothing if the directory cannot be read. */
export function* entriesOf(path: string): IterableIterator<Dirent> {
  const fd = sys.openat(sys.AT_FDCWD, path, sys.O.RDONLY | sys.O.DIRECTORY | sys.O.CLOEXEC)
  if (fd < 0) return
  const reader = new sys.DirectoryReader()
  using _fd = closing(fd)
  for (;;) {
    const read = reader.read(fd)
    if (typeof read === 'number' || read.length === 0) return
    yield* read
  }
}

/** Syncs those of the files and directories that exist. 0 or −errno. */
export async function syncPaths(paths: readonly string[]): Promise<number> {
  for (const path of paths) {
    const fd = sys.openat(sys.AT_FDCWD, path, sys.O.RDONLY | sys.O.CLOEXEC)
    if (fd === -Errno.ENOENT) continue
    if (fd < 0) return fd
    const result = await sys.fsyncAsync(fd)
    sys.close(fd)
    if (result < 0) return result
  }
  return 0
}
