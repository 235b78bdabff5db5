/**
 * BatchWriter: creates the files of batches, in rounds. All batches that are waiting share a round,
 * and with it one record and one sync (storage/posix/unsynced-files.ts).
 */

import {
  BATCH_FILES_MAX,
  type BatchWrite,
  Errno,
  type Gfid,
  internalFop,
  nameByteLength,
  NULL_GFID,
  type WholeFile,
} from '@ashlar/core'
import { NAME_BYTES_MAX } from '@ashlar/formats'
import * as sys from '@ashlar/sys'
import { isAbsence, type RecordedFile } from '../../storage/posix/batch-record.ts'
import type { Brick as Storage } from '../../storage/posix/brick.ts'
import { badEntry } from '../brick.ts'
import { type BatchRequest, isAbandoned, takingTurns } from './request.ts'

const ROUND_FILES_MAX = 4 * BATCH_FILES_MAX
/** Clients wait for the healer's locks. After this time, each further batch of a round gets one file. */
const CREATE_MS_MAX = 400

interface NewFile extends RecordedFile {
  readonly request: BatchRequest
  readonly whole: WholeFile
  errno: number
}

interface Waiting {
  readonly files: readonly NewFile[]
  readonly done: (errnos: number[]) => void
  readonly failed: (bug: unknown) => void
}

export class BatchWriter {
  readonly #storage: Storage
  readonly #waiting: Waiting[] = []
  #running = false

  constructor(storage: Storage) {
    this.#storage = storage
  }

  /** Returns an errno for each file, or 0 if it is on the disk. */
  write(request: BatchRequest, { directory: parent, files }: BatchWrite): Promise<number[]> {
    return new Promise((done, failed) => {
      const wanted = files.map(whole => {
        const { name, stat } = whole
        return { request, whole, parent, name, gfid: stat.gfid, errno: Errno.EAGAIN }
      })
      this.#waiting.push({ files: wanted, done, failed })
      if (!this.#running) void this.#run()
    })
  }

  async #run(): Promise<void> {
    this.#running = true
    while (this.#waiting.length > 0) {
      let count = 0
      const beyond = this.#waiting.findIndex(
        ({ files }) => (count += files.length) > ROUND_FILES_MAX,
      )
      const batches = this.#waiting.splice(0, beyond < 0 ? this.#waiting.length : beyond)
      try {
        await this.#round(batches.flatMap(({ files }) => files))
        for (const { files, done } of batches) done(files.map(({ errno }) => errno))
      } catch (bug) {
        for (const { failed } of batches) failed(bug)
      }
    }
    this.#running = false
  }

  async #round(wanted: readonly NewFile[]): Promise<void> {
    const { unsynced, disk } = this.#storage
    await disk.writable()
    const isReady = await unsynced.idle()
    const gfids = new Set<Gfid>()
    const files: NewFile[] = []
    for (const file of wanted) {
      file.errno = !isReady ? Errno.EIO : gfids.has(file.gfid) ? Errno.EEXIST : this.#obstacle(file)
      if (file.errno !== 0) continue
      file.errno = Errno.EAGAIN
      gfids.add(file.gfid)
      files.push(file)
    }
    if (files.length === 0) return
    const result = await unsynced.create(files, {
      create: () => this.#createAll(files),
      remove: () => removeAll(files.filter(({ errno }) => errno === 0)),
    })
    if (result < 0) for (const file of files) file.errno = -result
  }

  /** Only a file whose name and gfid are free may enter the record, which a crash would remove. */
  #obstacle({ request, whole, gfid, parent, name }: NewFile): number {
    const storage = this.#storage
    if (isAbandoned(request)) return Errno.ENOTCONN
    if (badEntry(parent, name) !== undefined || gfid === NULL_GFID || !whole.stat.isRegular)
      return Errno.EINVAL
    if (nameByteLength(name) > NAME_BYTES_MAX) return Errno.ENAMETOOLONG
    const directoryFd = storage.handles.directory(parent)
    if (directoryFd < 0) return -directoryFd
    const named = sys.statat(directoryFd, name, storage.stat)
    if (named !== -Errno.ENOENT) return named === 0 ? Errno.EEXIST : -named
    const object = storage.object(storage.self.inodes.obtain(gfid))
    if (typeof object !== 'number') return Errno.EEXIST
    return isAbsence(object) ? 0 : -object
  }

  async #createAll(files: readonly NewFile[]): Promise<Gfid[] | number> {
    const { clock } = this.#storage.self.env
    const deadline = clock.monotonic() + CREATE_MS_MAX
    const turn = takingTurns(clock)
    for (const [n, file] of files.entries()) {
      if (clock.monotonic() > deadline && files[n - 1]?.request === file.request) continue
      file.errno = await create(file)
      // No heal would remove a file that has data but no gfid. A failed round is retried until it is gone.
      if (this.#hasRemains(file)) return -file.errno
      await turn()
    }
    return files.filter(({ errno }) => errno === 0).map(({ gfid }) => gfid)
  }

  /** True if the file's creation has failed, and the disk may have refused its removal too. */
  #hasRemains({ errno, parent, name }: NewFile): boolean {
    if (errno === 0 || errno === Errno.EEXIST) return false
    const { handles, stat } = this.#storage
    const directoryFd = handles.directory(parent)
    return !isAbsence(directoryFd < 0 ? directoryFd : sys.statat(directoryFd, name, stat))
  }
}

async function create({ request, whole, gfid, parent, name }: NewFile): Promise<number> {
  const { brick, session, ctx } = request
  if (isAbandoned(request)) return Errno.ENOTCONN
  request.healing(brick.inodes.obtain(gfid))
  const xdata = internalFop().setGfid('gfid-req', gfid)
  const { mode } = whole.stat
  const reply = await brick.onEntry(session, parent, name, loc =>
    brick.child.mknod(ctx, { loc, mode, rdev: 0, umask: 0, xdata, whole }),
  )
  return reply.ok ? 0 : reply.errno
}

/** UnsyncedFiles removes a file for which this fails, and reports it if that fails too. */
async function removeAll(files: readonly NewFile[]): Promise<void> {
  for (const { request, parent, name } of files) {
    const { brick, session, ctx } = request
    await brick.onEntry(session, parent, name, loc => brick.child.unlink(ctx, { loc, xflags: 0 }))
  }
}
