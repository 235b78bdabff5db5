/**
 * A journal of times that are not yet stored in their mdata xattrs, which the next process replays
 * after a crash. It is never synced, so it does not survive a crash of the server.
 */

import { type Gfid, GFID_BYTES, gfidFromBytes, type Mdata, writeGfid } from '@ashlar/core'
import * as sys from '@ashlar/sys'
import { MDATA_BYTES, parseMdata, printMdata } from './mdata.ts'

const RECORD_BYTES = GFID_BYTES + MDATA_BYTES
/** Most objects that are recorded within one delay; further ones are not. */
const RECORDS_MAX = 65_536

export class UnstoredTimes {
  #fd: number
  /** The offset of each object's record. */
  readonly #places = new Map<Gfid, number>()
  readonly #record = Buffer.alloc(RECORD_BYTES)

  /** On a read-only brick, or if the file cannot be created, nothing is recorded. */
  constructor(root: string, readOnly = false) {
    const flags = sys.O.CREAT | sys.O.RDWR | sys.O.NOFOLLOW | sys.O.CLOEXEC
    this.#fd = readOnly
      ? -1
      : sys.openat(sys.AT_FDCWD, `${root}/.glusterfs/unstored-times`, flags, 0o600)
  }

  note(gfid: Gfid, mdata: Mdata): void {
    let place = this.#places.get(gfid)
    if (place === undefined) {
      if (this.#places.size === RECORDS_MAX) return
      place = this.#places.size * RECORD_BYTES
      this.#places.set(gfid, place)
    }
    writeGfid(gfid, this.#record, 0)
    this.#record.set(printMdata(mdata), GFID_BYTES)
    sys.pwrite(this.#fd, this.#record, place)
  }

  /**
   * Call when an object's times are stored, so that an existing record does not contradict them.
   */
  amend(gfid: Gfid, mdata: Mdata): void {
    if (this.#places.has(gfid)) this.note(gfid, mdata)
  }

  /** The records that a crashed process has left. */
  read(): { gfid: Gfid; mdata: Mdata }[] {
    const left: { gfid: Gfid; mdata: Mdata }[] = []
    for (let at = 0; left.length < RECORDS_MAX; at += RECORD_BYTES) {
      if (sys.pread(this.#fd, this.#record, at) !== RECORD_BYTES) break
      const mdata = parseMdata(this.#record.subarray(GFID_BYTES))
      if (mdata === undefined) break
      left.push({ gfid: gfidFromBytes(this.#record.subarray(0, GFID_BYTES)), mdata })
    }
    return left
  }

  /** Call when all times are stored. */
  clear(): void {
    this.#places.clear()
    sys.ftruncate(this.#fd, 0)
  }

  close(): void {
    sys.close(this.#fd)
    this.#fd = -1
  }
}
