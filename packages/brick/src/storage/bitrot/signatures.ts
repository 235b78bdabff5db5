/**
 * Signatures: signs and verifies files, and invalidates a signature before its file changes. The
 * order of the syncs ensures that a power failure leaves no valid signature on other data.
 */

import { createHash } from 'node:crypto'
import {
  assert,
  type ContextKey,
  Errno,
  failure,
  type Failure,
  type Fd,
  type Gfid,
  hasLinktoMode,
  type Inode,
  OpenFlag,
} from '@ashlar/core'
import type { Verification } from '@ashlar/formats'
import * as sys from '@ashlar/sys'
import type { LocalStorage } from '../../services.ts'
import { isMissing, must, withAccess } from '../disk.ts'
import { CHUNK_BYTES, FileReader } from '../file-reader.ts'
import { readCached, rewriteUnstored } from '../posix/page-cache.ts'
import {
  BAD_FILE_KEY,
  encodeSignature,
  encodeVersion,
  readSigning,
  SIGNATURE_KEY,
  VERSION_KEY,
} from './format.ts'
import type { BitrotState } from './state.ts'

interface FileState {
  /** True once the file is known to have no valid signature on the disk. */
  unsigned: boolean
  invalidating: Promise<Failure | undefined> | undefined
  running: number
  /** Monotonic. */
  changedAt: number
  /** The signer has passed it over because it was open for writing. */
  deferred: boolean
}

/** A file that is being hashed. */
interface Watch {
  readonly gfid: Gfid
  changed: boolean
}

const UNSIGNED: Verification = { verdict: 'unsigned' }

export class Signatures {
  readonly #storage: LocalStorage
  readonly #state: BitrotState
  readonly #files: ContextKey<FileState>
  readonly #watches = new Set<Watch>()

  constructor(storage: LocalStorage, state: BitrotState) {
    this.#storage = storage
    this.#state = state
    this.#files = storage.brick.self.contextKey<FileState>()
  }

  /** Runs a fop that changes a file's data. Fops that wait for the invalidation keep their order. */
  async change<R>(inode: Inode, fop: () => Promise<R>): Promise<R | Failure> {
    const file = this.#files.obtain(inode, unknownFile)
    file.running += 1
    for (const watch of this.#watches) watch.changed ||= watch.gfid === inode.gfid
    try {
      if (!file.unsigned) {
        file.invalidating ??= this.#invalidate(inode)
        const failed = await file.invalidating
        file.invalidating = undefined
        if (failed !== undefined) return failed
        file.unsigned = true
      }
      return await fop()
    } finally {
      file.running -= 1
      file.changedAt = this.#storage.brick.self.env.clock.monotonic()
    }
  }

  released({ inode }: Fd): void {
    const file = this.#files.get(inode)
    if (file?.deferred !== true) return
    file.deferred = false
    this.requestSigning(inode.gfid)
  }

  /** The signer follows the journal, and an empty range changes nothing for other consumers. */
  requestSigning(gfid: Gfid): void {
    this.#storage.journal.add([{ kind: 'range', gfid, offset: 0, length: 0 }], 'heal')
  }

  /** Does nothing if the file is signed, or has been in use within `quietMs`. Throws. */
  async sign(gfid: Gfid, quietMs: number, stopped: () => boolean): Promise<void> {
    const { brick } = this.#storage
    const { stamp } = this.#state
    if (stamp === undefined || this.#isInUse(gfid, quietMs)) return
    using reader = FileReader.open(brick, gfid, false)
    if (reader === undefined || hasLinktoMode(reader.stat)) return
    const { version, signed } = readSigning(brick.xattrs, reader.fd)
    // A new signature would make a marked file pass for intact.
    if (signed !== undefined || typeof brick.xattrs.get(reader.fd, BAD_FILE_KEY) !== 'number')
      return
    await this.#watching(gfid, async watch => {
      const aborted = (): boolean => watch.changed || stopped()
      if (brick.custody.hasFailedWriteback) await this.#storeCached(gfid, reader, aborted)
      const synced = await sys.fdatasyncAsync(reader.fd)
      if (synced < 0) brick.writebacks.reportAtNextSync(brick.self.inodes.obtain(gfid))
      must(synced, 'sync a file')
      const hash = await hashOf(reader, aborted)
      if (aborted() || hash === undefined) return
      assert(!this.#isChanging(gfid), 'a file that is changing gets no signature')
      const inode = brick.self.inodes.find(gfid)
      if (inode !== undefined) this.#files.obtain(inode, unknownFile).unsigned = false
      const path = brick.handles.currentPath(gfid)
      const current = new sys.Stat()
      // A heal may have deleted the file and created it again.
      if (sys.statat(sys.AT_FDCWD, path, current) < 0 || current.ino !== reader.stat.ino) return
      const store = (key: string, value: Buffer): void =>
        void must(brick.xattrs.set(path, key, value, 0), 'store a signature')
      store(VERSION_KEY, encodeVersion(version, stamp))
      store(SIGNATURE_KEY, encodeSignature(version, hash))
    })
  }

  /**
   * Compares the disk with the signature. `judge` runs in the tick of the verdict, before any change.
   * Undefined if the gfid is not a file with data of its own. Throws.
   */
  async verify(
    gfid: Gfid,
    how: {
      readonly hashUnsigned?: boolean
      readonly stopped?: () => boolean
      readonly judge?: (verification: Verification) => void
    } = {},
  ): Promise<(Verification & { readonly bytes: number }) | undefined> {
    const { brick } = this.#storage
    using reader = FileReader.open(brick, gfid, true)
    if (reader === undefined || hasLinktoMode(reader.stat)) return undefined
    const { version, stamp, signed } = readSigning(brick.xattrs, reader.fd)
    const unsigned = { ...UNSIGNED, bytes: 0 }
    if (signed === undefined && how.hashUnsigned !== true) return unsigned
    if (this.#isChanging(gfid)) return unsigned
    return await this.#watching(gfid, async watch => {
      const aborted = (): boolean => watch.changed || how.stopped?.() === true
      const hash = await hashOf(reader, aborted)
      must(sys.fstat(reader.fd, reader.stat), 'stat a file')
      if (aborted() || reader.stat.nlink === 0) return unsigned
      const bytes = reader.stat.size
      if (signed === undefined) return { ...UNSIGNED, hash, bytes }
      assert(!this.#isChanging(gfid), 'a file that is changing gets no verdict')
      const own = this.#state.stamp
      const verdict = hash === signed ? 'good' : 'bad'
      if (verdict === 'bad') reader.evict()
      else if (own !== undefined && stamp !== own)
        brick.xattrs.set(reader.fd, VERSION_KEY, encodeVersion(version, own), 0)
      const verification = { verdict, hash, signed, foreign: stamp !== own, bytes } as const
      how.judge?.(verification)
      return verification
    })
  }

  /** A signature of data that only the cache has would condemn the file, and its verification would evict that data. */
  async #storeCached(gfid: Gfid, { fd, stat }: FileReader, aborted: () => boolean): Promise<void> {
    const { brick } = this.#storage
    for (let offset = 0; offset < stat.size && !aborted(); offset += CHUNK_BYTES) {
      const length = Math.min(CHUNK_BYTES, stat.size - offset)
      await brick.throttle.turn(length)
      const cached = must(await readCached(fd, offset, length), 'read a file')
      const file = { inode: brick.self.inodes.obtain(gfid), fd }
      must(await rewriteUnstored(brick, file, offset, cached), 'store cached data')
    }
  }

  async #watching<R>(gfid: Gfid, action: (watch: Watch) => Promise<R>): Promise<R> {
    const watch = { gfid, changed: false }
    this.#watches.add(watch)
    try {
      return await action(watch)
    } finally {
      this.#watches.delete(watch)
    }
  }

  #isChanging(gfid: Gfid): boolean {
    const inode = this.#storage.brick.self.inodes.find(gfid)
    return inode !== undefined && (this.#files.get(inode)?.running ?? 0) > 0
  }

  /** A file that is passed over has a later record in the journal, or gets one when it is closed. */
  #isInUse(gfid: Gfid, quietMs: number): boolean {
    const { inodes, env } = this.#storage.brick.self
    const inode = inodes.find(gfid)
    if (inode === undefined) return false
    const file = this.#files.obtain(inode, unknownFile)
    file.deferred = [...inode.fds].some(
      ({ anonymous, flags }) => !anonymous && (flags & OpenFlag.ACCMODE) !== OpenFlag.RDONLY,
    )
    return file.deferred || file.running > 0 || env.clock.monotonic() - file.changedAt < quietMs
  }

  /** Raises the version of a signed file, and waits until that is on the disk. */
  async #invalidate(inode: Inode): Promise<Failure | undefined> {
    const { brick } = this.#storage
    const object = brick.object(inode)
    if (typeof object === 'number') return isMissing(object) ? undefined : failure(-object)
    if (object.directory) return undefined
    const { path } = object
    const { version, stamp, signed, error } = readSigning(brick.xattrs, path)
    if (error < 0) return failure(-error)
    if (signed === undefined) return undefined
    let result = brick.xattrs.set(path, VERSION_KEY, encodeVersion(version + 1n, stamp), 0)
    if (result < 0) result = brick.xattrs.remove(path, SIGNATURE_KEY)
    if (result < 0) return failure(-result)
    const flags = sys.O.RDONLY | sys.O.NOFOLLOW | sys.O.CLOEXEC
    const fd = withAccess(brick, path, () => sys.openat(sys.AT_FDCWD, path, flags))
    if (fd < 0) return failure(-fd)
    const synced = await sys.fsyncAsync(fd)
    sys.close(fd)
    return synced < 0 ? failure(Errno.EIO) : undefined
  }
}

function unknownFile(): FileState {
  const changedAt = Number.NEGATIVE_INFINITY
  return { unsigned: false, invalidating: undefined, running: 0, changedAt, deferred: false }
}

/** The SHA-256 in hex; undefined if the disk cannot read the file. */
export async function hashOf(
  reader: FileReader,
  aborted: () => boolean,
): Promise<string | undefined> {
  const hash = createHash('sha256')
  const readable = await reader.read(0, Number.POSITIVE_INFINITY, chunk => {
    hash.update(chunk)
    return !aborted()
  })
  return readable ? hash.digest('hex') : undefined
}
