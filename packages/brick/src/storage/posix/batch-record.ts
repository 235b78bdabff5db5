/**
 * BatchRecord: lists, on the disk, the files that a batch is about to create and has not synced yet.
 * A power failure can leave such a file with a gfid but without its data, and no changelog shows that.
 * The next process therefore removes them all. No client has changed them (server/batches/writer.ts),
 * and their directory is still blamed, so self-heal copies them again.
 */

import { crc32 } from 'node:zlib'
import {
  decodeName,
  Errno,
  type Gfid,
  GFID_BYTES,
  gfidFromBytes,
  writeGfid,
  writeName,
} from '@ashlar/core'
import * as sys from '@ashlar/sys'
import { GFID_KEY } from './handles.ts'
import type { Tree } from './tree.ts'

/** In `.glusterfs/unlink`, which any other server empties: its clients may change the files. */
export const BATCH_RECORD_NAME = '.batch'

/** The length of the entries, and their checksum. */
const HEADER_BYTES = 8
const NAME_AT = 2 * GFID_BYTES
/** NAME_MAX (limits.h) plus the terminating NUL. */
const NAME_BYTES = 256
/** More than the files of one round need. */
const RECORD_BYTES_MAX = 1024 * 1024

export interface RecordedFile {
  readonly gfid: Gfid
  readonly parent: Gfid
  readonly name: string
}

export class BatchRecord {
  readonly #tree: Tree
  readonly #directory: string
  readonly #path: string
  #isLinked = false

  constructor(tree: Tree) {
    this.#tree = tree
    this.#directory = `${tree.root}/.glusterfs/unlink`
    this.#path = `${this.#directory}/${BATCH_RECORD_NAME}`
  }

  /** The files that the previous process has left, or −errno. A torn record preceded its files. */
  read(): RecordedFile[] | number {
    const fd = this.#open(sys.O.RDONLY)
    if (fd < 0) return fd === -Errno.ENOENT ? [] : fd
    const bytes = Buffer.alloc(RECORD_BYTES_MAX)
    const length = sys.pread(fd, bytes, 0)
    sys.close(fd)
    return length < 0 ? length : decode(bytes)
  }

  /** Replaces the record durably. 0 or −errno. */
  async write(files: readonly RecordedFile[]): Promise<number> {
    const fd = this.#open(sys.O.WRONLY | sys.O.CREAT)
    if (fd < 0) return fd
    const bytes = encode(files)
    const written = sys.pwrite(fd, bytes, 0)
    const result =
      written === bytes.length
        ? await sys.fdatasyncAsync(fd)
        : Math.min(written, 0) || -Errno.ENOSPC
    sys.close(fd)
    if (result < 0 || this.#isLinked) return result
    const linked = await flushPath(this.#directory)
    this.#isLinked = linked === 0
    return linked
  }

  /** Empties the record durably. A full disk may refuse a write, but not the record's removal. 0 or −errno. */
  async clear(): Promise<number> {
    if ((await this.write([])) === 0) return 0
    const removed = sys.unlinkat(sys.AT_FDCWD, this.#path)
    this.#isLinked = false
    return removed < 0 && removed !== -Errno.ENOENT ? removed : flushPath(this.#directory)
  }

  /** Removes what the disk has of each file, unsynced. 0, or the first −errno. */
  removeFiles(files: readonly RecordedFile[]): number {
    const results = files.flatMap(file => [this.#removeName(file), this.#removeHandle(file)])
    return results.find(result => result < 0 && !isAbsence(result)) ?? 0
  }

  /** The name was free when the file was recorded, so an object without a gfid is that file. */
  #removeName({ gfid, parent, name }: RecordedFile): number {
    const { handles, xattrs } = this.#tree
    const directoryFd = handles.directory(parent)
    if (directoryFd < 0) return directoryFd
    const stored = xattrs.get({ directoryFd, name }, GFID_KEY)
    if (typeof stored === 'number' && stored !== -Errno.ENODATA) return stored
    if (typeof stored !== 'number' && gfidFromBytes(stored) !== gfid) return 0
    xattrs.forget({ directoryFd, name })
    return sys.unlinkat(directoryFd, name)
  }

  /** Another heal may have linked the file elsewhere. That heal has blamed this brick for it. */
  #removeHandle({ gfid }: RecordedFile): number {
    const { handles } = this.#tree
    const stat = new sys.Stat()
    const found = sys.statat(sys.AT_FDCWD, handles.path(gfid), stat)
    return found < 0 || stat.nlink > 1 ? found : handles.unlink(gfid)
  }

  #open(flags: number): number {
    return sys.openat(sys.AT_FDCWD, this.#path, flags | sys.O.NOFOLLOW | sys.O.CLOEXEC, 0o600)
  }
}

/** The fsync of a file or directory. 0 or −errno. */
export async function flushPath(path: string): Promise<number> {
  const fd = sys.openat(sys.AT_FDCWD, path, sys.O.RDONLY | sys.O.CLOEXEC)
  if (fd < 0) return fd
  const result = await sys.fsyncAsync(fd)
  sys.close(fd)
  return result
}

export function isAbsence(result: number): boolean {
  return result === -Errno.ENOENT || result === -Errno.ESTALE
}

function encode(files: readonly RecordedFile[]): Buffer {
  const bytes = Buffer.alloc(HEADER_BYTES + files.length * (NAME_AT + NAME_BYTES))
  let end = HEADER_BYTES
  for (const { gfid, parent, name } of files) {
    writeGfid(gfid, bytes, end)
    writeGfid(parent, bytes, end + GFID_BYTES)
    end = writeName(name, bytes, end + NAME_AT) + 1
  }
  bytes.writeUInt32BE(end - HEADER_BYTES, 0)
  bytes.writeUInt32BE(crc32(bytes.subarray(HEADER_BYTES, end)), 4)
  return bytes.subarray(0, end)
}

function decode(bytes: Buffer): RecordedFile[] {
  const entries = bytes.subarray(HEADER_BYTES, HEADER_BYTES + bytes.readUInt32BE(0))
  if (crc32(entries) !== bytes.readUInt32BE(4)) return []
  const files: RecordedFile[] = []
  for (let at = 0; at < entries.length;) {
    const end = entries.indexOf(0, at + NAME_AT)
    if (end < 0) return []
    files.push({
      gfid: gfidFromBytes(entries.subarray(at, at + GFID_BYTES)),
      parent: gfidFromBytes(entries.subarray(at + GFID_BYTES, at + NAME_AT)),
      name: decodeName(entries, at + NAME_AT, end),
    })
    at = end + 1
  }
  return files
}
