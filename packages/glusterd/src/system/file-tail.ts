/** Reads the end of a log file. */

import { constants } from 'node:fs'
import { open } from 'node:fs/promises'

/** Empty if the file does not exist. The first line may be cut. */
export async function tailOf(path: string, bytesMax: number): Promise<string> {
  // Opening a FIFO must not wait for a writer.
  const flags = constants.O_RDONLY | constants.O_NONBLOCK
  await using file = await open(path, flags).catch((error: NodeJS.ErrnoException) => {
    if (error.code !== 'ENOENT') throw error
    return undefined
  })
  if (file === undefined) return ''
  const { size } = await file.stat()
  const length = Math.min(size, bytesMax)
  const { buffer, bytesRead } = await file.read(Buffer.alloc(length), 0, length, size - length)
  return buffer.toString('utf8', 0, bytesRead)
}
