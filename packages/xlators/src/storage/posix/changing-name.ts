/**
 * The name that is being made, or that a directory is being moved to, in a file of the brick. A process that is
 * killed in between leaves what it has made without a gfid and as root's, or a directory whose handle leads to
 * where it was: nobody would find by its gfid what is in it, and a heal would make a second one. The next process
 * finds the name here. Never synced, as `unstored-times.ts`.
 */

import { decodeName, type Gfid, gfidFromBytes, writeGfid, writeName } from '@ashlar/core'
import * as sys from '@ashlar/sys'
import type { DirectoryHandle } from './handles.ts'

const GFID_BYTES = 16
const NAME_AT = 2 * GFID_BYTES
/** Longest name (limits.h NAME_MAX), and its end. */
const NAME_BYTES = 256

export class ChangingName {
  readonly #fd: number
  readonly #record = Buffer.alloc(NAME_AT + NAME_BYTES)

  /** Without room for the file nothing is recorded. */
  constructor(root: string) {
    const flags = sys.O.CREAT | sys.O.RDWR | sys.O.NOFOLLOW | sys.O.CLOEXEC
    this.#fd = sys.openat(sys.AT_FDCWD, `${root}/.glusterfs/changing-name`, flags, 0o600)
  }

  note(gfid: Gfid, { parent, name }: DirectoryHandle): void {
    writeGfid(gfid, this.#record, 0)
    writeGfid(parent, this.#record, GFID_BYTES)
    this.#record[writeName(name, this.#record, NAME_AT)] = 0
    // One that is too long is refused; here it must have an end all the same.
    this.#record[this.#record.length - 1] = 0
    sys.pwrite(this.#fd, this.#record, 0)
  }

  /** The last one, whatever became of it; `gfid` is that of the object. */
  read(): ({ readonly gfid: Gfid } & DirectoryHandle) | undefined {
    const whole = sys.pread(this.#fd, this.#record, 0) === this.#record.length
    if (!whole || this.#record.at(-1) !== 0) return undefined
    return {
      gfid: gfidFromBytes(this.#record.subarray(0, GFID_BYTES)),
      parent: gfidFromBytes(this.#record.subarray(GFID_BYTES, NAME_AT)),
      name: decodeName(this.#record, NAME_AT, this.#record.indexOf(0, NAME_AT)),
    }
  }

  /** The process ends well, with nothing half done: whatever has the name later is somebody else's. */
  close(): void {
    sys.ftruncate(this.#fd, 0)
    sys.close(this.#fd)
  }
}
