/** Destination: runs a mirror's commands on a brick directory that no client uses. They block. */

import { Errno, type Gfid, isBrickEntry, type Random } from '@ashlar/core'
import * as sys from '@ashlar/sys'
import { closing } from '../../closing.ts'
import { LinkDirectory } from '../../features/index/link-directory.ts'
import {
  checkName,
  checksumOf,
  directoryFd,
  fdPath,
  gfidFrom,
  isUnreadable,
  locate,
  type Located,
  locateUnlinked,
  must,
  openFile,
  withAccess,
} from '../disk.ts'
import { readStored } from '../posix/page-cache.ts'
import { isRegular } from '../posix/brick.ts'
import type { Tree } from '../posix/tree.ts'
import { writeAttributes } from './attributes.ts'
import { type Handlers, INDEX_KINDS, type Update } from './commands.ts'
import { Namespace } from './namespace.ts'
import { receiveUndoLog, removeUndoLog } from './undo-log.ts'

/** About 250 names, which the source may have to stat in one tick. */
const NAMES_PAGE_BYTES = 8192
export const PUNCH = sys.FALLOC_FL_PUNCH_HOLE | sys.FALLOC_FL_KEEP_SIZE

export class Destination {
  readonly namespace: Namespace
  readonly #tree: Tree
  readonly #random: Random
  readonly #requireSpace: () => void
  readonly #indices = new Map<string, LinkDirectory>()
  readonly #reader = new sys.DirectoryReader(NAMES_PAGE_BYTES)
  /** Where the next page of the directory that is being listed begins. */
  #listedTo = 0n

  /** `requireSpace` throws if no more data may be written. */
  constructor(tree: Tree, random: Random, requireSpace: () => void) {
    this.#tree = tree
    this.#random = random
    this.#requireSpace = requireSpace
    this.namespace = new Namespace(tree, random)
  }

  readonly handlers: Omit<Handlers, 'begin' | 'checkpoint' | 'seal'> = {
    entries: ({ directory, entries }) => this.namespace.apply(gfidFrom(directory), entries),
    names: ({ directory, first }) => {
      if (first === 0) this.#listedTo = 0n
      return this.#nextNames(gfidFrom(directory))
    },
    update: (update, data) => this.#update(update, data),
    checksum: async ({ gfid, offset, length }) => {
      const object = locate(this.#tree, gfidFrom(gfid))
      if (object === undefined) return null
      const fd = this.#open(object)
      const data = await readStored(fd, offset, length)
      sys.close(fd)
      return isUnreadable(data) ? null : checksumOf(must(data, 'read'))
    },
    remove: ({ gfid }) => {
      this.namespace.remove(gfidFrom(gfid))
      return true
    },
    unlinked: ({ gfid, exists }) => {
      const path = this.#tree.handles.unlinkedPath(gfidFrom(gfid))
      this.#tree.xattrs.forget(path)
      sys.rmSync(path, { force: true })
      if (!exists) return true
      sys.writeFileSync(path, '', { mode: 0o600 })
      must(
        this.#tree.storeGfid({ directoryFd: sys.AT_FDCWD, name: path }, gfidFrom(gfid)),
        'store a gfid',
      )
      return true
    },
    purge: () => this.namespace.purge(),
    clearIndices: () => this.#clearIndices(),
    undoLog: ({ offset }, data) => receiveUndoLog(this.#tree.root, offset, data),
    addToIndex: ({ kind, folder, names }) => {
      const index = this.index(kind)
      if (folder !== '') checkName(folder)
      for (const name of names) must(index.add(checkName(name), folder), 'add to a heal index')
      return true
    },
    sync: () => this.sync(),
  }

  /** Valid after the command `clearIndices`. */
  index(kind: string): LinkDirectory {
    const index = this.#indices.get(kind)
    if (index === undefined) throw new Error(`there is no index ${kind}`)
    return index
  }

  #nextNames(directory: Gfid): string[] | null {
    const cached = directoryFd(this.#tree, directory)
    if (cached === undefined) return null
    const path = fdPath(cached)
    const open = (): number => sys.openat(sys.AT_FDCWD, path, sys.O.RDONLY | sys.O.CLOEXEC)
    const fd = must<number>(withAccess(this.#tree, path, open), 'open a directory')
    using _fd = closing(fd)
    must(sys.seekDirectory(fd, this.#listedTo), 'list a directory')
    for (;;) {
      const entries = must(this.#reader.read(fd), 'list a directory')
      this.#listedTo = entries.at(-1)?.offset ?? this.#listedTo
      const names = entries
        .map(({ name }) => name)
        .filter(name => name !== '.' && name !== '..' && !isBrickEntry(directory, name))
      if (names.length > 0 || entries.length === 0) return names
    }
  }

  #update(update: Update, data?: Buffer): true | null {
    const { gfid, size, holes = [], reserved = [], offset = 0, attributes } = update
    const object = (update.unlinked ? locateUnlinked : locate)(this.#tree, gfidFrom(gfid))
    if (object === undefined) return null
    const resized = size !== undefined && size !== object.stat.size
    if (data !== undefined || reserved.length > 0) this.#requireSpace()
    if (resized || holes.length + reserved.length > 0 || data !== undefined) {
      this.#withFile(object, fd => {
        if (resized) must(sys.ftruncate(fd, size), 'set the size of a file')
        for (const [start, length] of holes) {
          const next = sys.lseek(fd, start, sys.SEEK_DATA)
          // A range without data may still be preallocated. Freeing that is optional.
          const punched = sys.fallocate(fd, PUNCH, start, length)
          if (next !== -Errno.ENXIO && next < start + length) must(punched, 'punch a hole')
        }
        for (const [start, length] of reserved) {
          const result = sys.fallocate(fd, sys.FALLOC_FL_KEEP_SIZE, start, length)
          if (result !== -Errno.EOPNOTSUPP) must(result, 'preallocate')
        }
        for (let done = 0; data !== undefined && done < data.length;) {
          done += must<number>(sys.pwrite(fd, data.subarray(done), offset + done), 'write')
        }
      })
    }
    if (attributes !== undefined) writeAttributes(this.#tree, object, attributes)
    return true
  }

  #open({ path, stat }: Located): number {
    if (!isRegular(stat.mode)) throw new Error(`${path} is not a regular file`)
    return openFile(this.#tree, path, sys.O.RDWR)
  }

  #withFile<T>(object: Located, action: (fd: number) => T): T {
    const fd = this.#open(object)
    using _fd = closing(fd)
    return action(fd)
  }

  #clearIndices(): 'undoLog' {
    const { root, isRoot } = this.#tree
    const random = this.#random
    const mode = isRoot ? 0o600 : 0o700
    sys.mkdirat(sys.AT_FDCWD, `${root}/.glusterfs/indices`, mode)
    for (const kind of INDEX_KINDS) {
      const path = `${root}/.glusterfs/indices/${kind}`
      sys.rmSync(path, { recursive: true, force: true })
      sys.mkdirat(sys.AT_FDCWD, path, mode)
      this.#indices.set(kind, new LinkDirectory({ path, kind, start: random.uuid(), random, mode }))
    }
    removeUndoLog(root)
    return 'undoLog'
  }

  async sync(): Promise<true> {
    must(await this.#tree.syncAll(), 'sync the file system')
    return true
  }
}
