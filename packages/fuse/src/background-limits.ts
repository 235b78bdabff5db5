/** Changes a live connection's limits on background requests, through fusectl. Facts: Linux fs/fuse/control.c. */

import { execFile } from 'node:child_process'
import { writeFileSync } from 'node:fs'
import { promisify } from 'node:util'

export const CONNECTIONS = '/sys/fs/fuse/connections'
const HELPER_MS_MAX = 10_000
const SCRIPT = `mount -t fusectl none "$0" && cd "$0/$1" &&
echo "$3" > congestion_threshold && echo "$2" > max_background`

export interface BackgroundLimits {
  readonly slots: number
  /** With so many requests, the kernel omits read-ahead and postpones write-back. */
  readonly congestion: number
}

/** Where fusectl is not mounted, root mounts it in a private namespace. Rejects if that fails too. */
export async function writeBackgroundLimits(
  connection: string,
  { slots, congestion }: BackgroundLimits,
): Promise<void> {
  try {
    writeFileSync(`${CONNECTIONS}/${connection}/congestion_threshold`, String(congestion))
    writeFileSync(`${CONNECTIONS}/${connection}/max_background`, String(slots))
  } catch {
    const words = [SCRIPT, CONNECTIONS, connection, String(slots), String(congestion)]
    const options = { cwd: '/', env: { PATH: process.env['PATH'] }, timeout: HELPER_MS_MAX }
    await promisify(execFile)('unshare', ['--mount', 'sh', '-c', ...words], options)
  }
}
