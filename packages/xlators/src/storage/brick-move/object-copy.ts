/**
 * Copies the attributes and the changed ranges of one object to the destination, keeping holes.
 */

import { Errno, type Gfid, gfidText } from '@ashlar/core'
import * as sys from '@ashlar/sys'
import { type Brick, isRegular } from '../posix/brick.ts'
import { type DataChange, rangesOf } from './pending-changes.ts'
import type { Send } from './connection.ts'
import { checksumOf, locate, must, openFile, readAttributes } from './disk.ts'

/** File data in one command. */
export const CHUNK_BYTES = 512 * 1024
const HOLES_PER_COMMAND = 1024

export interface ObjectCopy {
  readonly gfid: Gfid
  readonly change: DataChange
  /** The destination probably has the data: send only chunks whose checksums differ. */
  readonly compare?: boolean
  readonly progress?: (bytes: number) => void
}

interface Extent {
  readonly offset: number
  readonly length: number
  readonly hole: boolean
}

/**
 * Does nothing if the destination lacks the object: it is copied whole when its entry is created.
 * The attributes are read before the data and sent after it, so a partial copy has another mtime.
 */
export async function copyObject(brick: Brick, send: Send, copy: ObjectCopy): Promise<void> {
  const gfid = gfidText(copy.gfid)
  const inode = brick.self.inodes.find(copy.gfid)
  if (inode !== undefined) brick.storeTimes(inode)
  const object = locate(brick, copy.gfid)
  if (object === undefined) return void (await send('remove', { gfid }))
  const attributes = readAttributes(brick, object)
  const size = isRegular(object.stat.mode) ? object.stat.size : undefined
  const ranges = rangesOf(copy.change, size ?? 0)
  if (ranges.length === 0) return void (await send('update', { gfid, size, attributes }))

  const fd = openFile(brick, object.path, sys.O.RDONLY)
  try {
    // The last chunk travels with the attributes, so a small file takes one round trip.
    let holes: [number, number][] = []
    let chunk: { offset: number; data: Buffer } | undefined
    for (const { offset, length, hole } of extentsOf(fd, ranges)) {
      if (chunk !== undefined || holes.length === HOLES_PER_COMMAND) {
        const update = { gfid, size, holes, offset: chunk?.offset }
        if ((await send('update', update, chunk?.data)) === null) return
        holes = []
        chunk = undefined
      }
      copy.progress?.(length)
      if (hole) {
        holes.push([offset, length])
        continue
      }
      const buffer = Buffer.allocUnsafe(length)
      const count = must<number>(await sys.preadFully(fd, buffer, offset), `read ${object.path}`)
      const data = buffer.subarray(0, count)
      const same =
        copy.compare === true &&
        (await send('checksum', { gfid, offset, length: count })) === checksumOf(data)
      if (!same) chunk = { offset, data }
    }
    await send('update', { gfid, size, holes, offset: chunk?.offset, attributes }, chunk?.data)
  } finally {
    sys.close(fd)
  }
}

function* extentsOf(fd: number, ranges: readonly [number, number][]): Generator<Extent> {
  const seek = (offset: number, whence: number, end: number): number => {
    const found = sys.lseek(fd, offset, whence)
    return found === -Errno.ENXIO ? end : Math.min(end, must(found, 'seek'))
  }
  for (const [start, end] of ranges) {
    for (let offset = start; offset < end; ) {
      const data = seek(offset, sys.SEEK_DATA, end)
      if (data > offset) yield { offset, length: data - offset, hole: true }
      const dataEnd = data === end ? end : seek(data, sys.SEEK_HOLE, end)
      for (offset = data; offset < dataEnd; offset += CHUNK_BYTES) {
        yield { offset, length: Math.min(CHUNK_BYTES, dataEnd - offset), hole: false }
      }
      offset = dataEnd
    }
  }
}
