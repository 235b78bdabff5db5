/** Copies the attributes and the changed ranges of one object, with holes and preallocation. */

import { type ByteRange, extentsOf, type Gfid, gfidText, type Seeker } from '@ashlar/core'
import * as sys from '@ashlar/sys'
import { closing } from '../../closing.ts'
import type { Throttle } from '../../throttle.ts'
import { seekIn } from '../posix/allocate.ts'
import { isRegular } from '../posix/brick.ts'
import type { Tree } from '../posix/tree.ts'
import { type DataChange, rangesOf } from './pending-changes.ts'
import type { Send } from './commands.ts'
import { checksumOf, locate, locateUnlinked, must, openFile } from '../disk.ts'
import { readAttributes } from './attributes.ts'

/** File data in one command. */
export const CHUNK_BYTES = 512 * 1024
const RANGES_PER_COMMAND = 1024

export interface ObjectCopy {
  readonly gfid: Gfid
  readonly change: DataChange
  readonly unlinked?: true
  /** The destination probably has the data: send only chunks whose checksums differ. */
  readonly compare?: boolean
  readonly throttle?: Throttle | undefined
  readonly progress?: (bytes: number) => void
}

/**
 * Does nothing if the destination lacks the object: it is copied whole when its entry is created.
 * The attributes are read before the data and sent after it, so a partial copy has another mtime.
 */
export async function copyObject(tree: Tree, send: Send, copy: ObjectCopy): Promise<void> {
  const gfid = gfidText(copy.gfid)
  const { unlinked } = copy
  const object = (unlinked ? locateUnlinked : locate)(tree, copy.gfid)
  if (object === undefined && unlinked) return
  if (object === undefined) return void (await send('remove', { gfid }))
  const attributes = readAttributes(tree, object)
  const { stat } = object
  const size = isRegular(stat.mode) ? stat.size : undefined
  const ranges = size === undefined ? [] : rangesOf(copy.change)
  if (ranges.length === 0) return void (await send('update', { gfid, unlinked, size, attributes }))

  const fd = openFile(tree, object.path, sys.O.RDONLY)
  using _fd = closing(fd)
  const file: Seeker = args => seekIn(fd, args)
  async function* changedExtents(): ReturnType<typeof extentsOf> {
    for (const [start, end] of ranges)
      yield* extentsOf({ files: [file], stat, start, end, maxBytes: CHUNK_BYTES })
  }
  // The last chunk travels with the attributes, so a small file takes one round trip.
  let holes: ByteRange[] = []
  let reserved: ByteRange[] = []
  let chunk: { offset: number; data: Buffer } | undefined
  for await (const { kind, offset, length } of changedExtents()) {
    if (chunk !== undefined || holes.length + reserved.length === RANGES_PER_COMMAND) {
      const update = { gfid, unlinked, size, holes, reserved, offset: chunk?.offset }
      if ((await send('update', update, chunk?.data)) === null) return
      ;[holes, reserved, chunk] = [[], [], undefined]
    }
    if (kind === 'reserved') reserved.push([offset, length])
    else copy.progress?.(length)
    if (kind === 'hole') holes.push([offset, length])
    if (kind !== 'data') continue
    await copy.throttle?.turn(length)
    const buffer = Buffer.allocUnsafe(length)
    const count = must<number>(await sys.preadFully(fd, buffer, offset), `read ${object.path}`)
    const data = buffer.subarray(0, count)
    const same =
      copy.compare === true &&
      (await send('checksum', { gfid, offset, length: count })) === checksumOf(data)
    if (!same) chunk = { offset, data }
  }
  const last = { gfid, unlinked, size, holes, reserved, offset: chunk?.offset, attributes }
  await send('update', last, chunk?.data)
}
