/** The disk test of `volume top read-perf` and `write-perf`. Like GlusterFS's, it uses the page cache. */

import { open, statfs, unlink } from 'node:fs/promises'
import { join } from 'node:path'
import type { ThroughputResult, ThroughputTest } from '@ashlar/contract'
import type { Env } from '@ashlar/core'

const TEST_MS_MAX = 60_000

/** Uses an unlinked file in the brick's `.glusterfs`, which no client sees and no crash leaves behind. */
export async function measureThroughput(
  { clock, random }: Env,
  brickPath: string,
  { direction, blockSize, count }: ThroughputTest,
): Promise<ThroughputResult> {
  const bytes = blockSize * count
  const { bavail, bsize } = await statfs(brickPath)
  if (bytes > (bavail * bsize) / 2)
    throw new Error('the test needs more than half of the free space')
  const path = join(brickPath, '.glusterfs', `throughput-${random.bytes(8).toString('hex')}`)
  const block = Buffer.alloc(blockSize)
  const deadline = clock.monotonic() + TEST_MS_MAX
  const timed = async (transfer: (offset: number) => Promise<number>): Promise<number> => {
    const start = clock.monotonic()
    for (let offset = 0; offset < bytes; offset += blockSize) {
      if ((await transfer(offset)) !== blockSize) throw new Error('a block was cut short')
      if (clock.monotonic() > deadline) throw new Error(`the test exceeds ${TEST_MS_MAX / 1000} s`)
    }
    return Math.max(clock.monotonic() - start, 0.001) / 1000
  }
  await using file = await open(path, 'wx+', 0o600)
  await unlink(path)
  let seconds = await timed(async at => (await file.write(block, 0, blockSize, at)).bytesWritten)
  if (direction === 'read') {
    seconds = await timed(async at => (await file.read(block, 0, blockSize, at)).bytesRead)
  }
  return { megabytesPerSecond: bytes / seconds / 1e6, seconds }
}
