/** The last lines of a brick's log. */

import type { LogTail } from '@ashlar/contract'
import { realPathOf } from '../../system/brick-location.ts'
import { tailOf } from '../../system/file-tail.ts'

const TAIL_BYTES_MAX = 64 * 1024

/** An option can name any file as the log, so this rejects one that is not named as a log. */
export async function lastLogLines(file: string, count: number): Promise<LogTail> {
  const real = realPathOf(file)
  if (!real.endsWith('.log'))
    throw new Error(`${file} is not named *.log. Read it on the brick's server.`)
  const lines = (await tailOf(real, TAIL_BYTES_MAX)).split('\n').filter(line => line !== '')
  return { file, lines: lines.slice(-count) }
}
