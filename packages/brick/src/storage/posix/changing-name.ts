/**
 * A one-record journal of the entry that is being created, or that a directory is being renamed to.
 * A crash in between leaves an object owned by root without a gfid, or a directory whose handle
 * points to its old name; its contents would be unreachable by gfid, and a heal would create a
 * duplicate. The next process repairs the recorded entry. Never synced, like `unstored-times.ts`.
 */

import {
  decodeName,
  type Gfid,
  GFID_BYTES,
  gfidFromBytes,
  writeGfid,
  writeName,
} from '@ashlar/core'
import * as sys from '@ashlar/sys'
import type { DirectoryHandle } from './handles.ts'

const NAME_AT = 2 * GFID_BYTES
/** NAME_MAX (limits.h) plus the terminating NUL. */
const NAME_BYTES = 256
/** A lookup gives further abandoned objects a gfid, as if they had been put on the brick. */
const ABANDONED_MAX = 1024

export class ChangingName {
  #fd: number
  readonly #record = Buffer.alloc(NAME_AT + NAME_BYTES)
  /** The entries of failed creates that the disk has not let the brick remove. */
  readonly #abandoned = new Set<string>()

  /** On a read-only brick, or if the file cannot be created, nothing is recorded. */
  constructor(root: string, readOnly = false) {
    const flags = sys.O.CREAT | sys.O.RDWR | sys.O.NOFOLLOW | sys.O.CLOEXEC
    this.#fd = readOnly
      ? -1
      : sys.openat(sys.AT_FDCWD, `${root}/.glusterfs/changing-name`, flags, 0o600)
  }

  note(gfid: Gfid, { parent, name }: DirectoryHandle): void {
    writeGfid(gfid, this.#record, 0)
    writeGfid(parent, this.#record, GFID_BYTES)
    this.#record[writeName(name, this.#record, NAME_AT)] = 0
    // A name that is too long will fail, but its record must still be terminated.
    this.#record[this.#record.length - 1] = 0
    sys.pwrite(this.#fd, this.#record, 0)
  }

  setAbandoned({ parent, name }: DirectoryHandle, isAbandoned: boolean): void {
    if (!isAbandoned) this.#abandoned.delete(parent + name)
    else if (this.#abandoned.size < ABANDONED_MAX) this.#abandoned.add(parent + name)
  }

  isAbandoned({ parent, name }: DirectoryHandle): boolean {
    return this.#abandoned.has(parent + name)
  }

  /** The last record, whether or not its operation completed. `gfid` is the object's. */
  read(): ({ readonly gfid: Gfid } & DirectoryHandle) | undefined {
    const whole = sys.pread(this.#fd, this.#record, 0) === this.#record.length
    if (!whole || this.#record.at(-1) !== 0) return undefined
    return {
      gfid: gfidFromBytes(this.#record.subarray(0, GFID_BYTES)),
      parent: gfidFromBytes(this.#record.subarray(GFID_BYTES, NAME_AT)),
      name: decodeName(this.#record, NAME_AT, this.#record.indexOf(0, NAME_AT)),
    }
  }

  /**
   * Clean shutdown: clears the record, so that recovery does not touch a later object of that name.
   */
  close(): void {
    sys.ftruncate(this.#fd, 0)
    sys.close(this.#fd)
    this.#fd = -1
  }
}
