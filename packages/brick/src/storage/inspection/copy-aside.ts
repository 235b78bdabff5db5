/** Keeps the data of a replica or fragment that is about to be overwritten although no blame condemns it. */

import { dirname } from 'node:path'
import { type Gfid, gfidText } from '@ashlar/core'
import * as sys from '@ashlar/sys'
import { isUnreadable, must, syncPath } from '../disk.ts'
import { ALIGN_BYTES, FileReader } from '../file-reader.ts'
import { copyRange, type RangeCopy, STEP_BYTES } from '../mirror/local-copy.ts'
import type { Brick } from '../posix/brick.ts'
import { reservedBytes } from '../posix/housekeeping.ts'
import { newAsideDirectory } from './aside-directory.ts'

/** Returns the path of a durable copy, or null if there is no data. Throws, and then leaves no copy. */
export async function copyAside(brick: Brick, gfid: Gfid): Promise<string | null> {
  using reader = FileReader.open(brick, gfid, false)
  if (reader === undefined || reader.stat.size === 0) return null
  const { size, blocks } = reader.stat
  const statfs = must(sys.statvfs(brick.root), 'read the free space')
  const bytes = Math.min(size, blocks * 512)
  if (bytes > statfs.bavail * statfs.frsize - reservedBytes(brick, statfs))
    throw new Error(`no room above storage.reserve to set ${bytes} bytes aside`)
  const home = newAsideDirectory(brick)
  const kept = `${home}/${gfidText(gfid)}`
  const target = sys.openSync(kept, 'wx', 0o600)
  try {
    must(sys.ftruncate(target, size), 'set the size of a file')
    const copy = { source: reader.fd, target, step: (): void => {} }
    const probe = Buffer.allocUnsafe(Math.min(size, STEP_BYTES))
    for (let start = 0; start < size; start += STEP_BYTES) {
      const end = Math.min(size, start + STEP_BYTES)
      // A reflink would succeed, and share the bad sector with the copy.
      if (isUnreadable(await sys.preadFully(reader.fd, probe, start)))
        await salvage(copy, start, end)
      else await copyRange(copy, [start, end])
    }
    for (const path of [kept, home, dirname(home)]) await syncPath(brick, path)
    return kept
  } catch (error) {
    sys.rmSync(home, { recursive: true, force: true })
    throw error
  } finally {
    sys.closeSync(target)
  }
}

/** Copies block by block, and leaves a hole for each block that the disk cannot read. */
async function salvage(copy: RangeCopy, start: number, end: number): Promise<void> {
  const block = Buffer.allocUnsafe(ALIGN_BYTES)
  for (let at = start; at < end; at += ALIGN_BYTES) {
    if (!isUnreadable(await sys.preadAsync(copy.source, block, at)))
      await copyRange({ ...copy, urgent: true }, [at, Math.min(end, at + ALIGN_BYTES)])
  }
}
