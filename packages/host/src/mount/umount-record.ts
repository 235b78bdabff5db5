/**
 * Makes umount(8) run `umount.fuse.glusterfs`. For a mount that /run/mount/utab does not list,
 * util-linux takes the type from statfs(2), which is only `fuse`, and so finds no helper.
 */

import { execFile } from 'node:child_process'
import { existsSync } from 'node:fs'
import { promisify } from 'node:util'
import type { Log } from '@ashlar/core'
import { geteuid } from '@ashlar/sys'

const HELPER = '/sbin/umount.fuse.glusterfs'
const RECORD_MS_MAX = 5000

/** Call while the mount serves. mount(8) lists a mount that has an option of its own, such as `_netdev`. */
export async function recordForUmount(log: Log, source: string, mountpoint: string): Promise<void> {
  if (geteuid() !== 0 || !existsSync(HELPER)) return
  const flags = ['--fake', '--internal-only', '--no-canonicalize', '-t', 'fuse.glusterfs']
  const words = [...flags, '-o', '_netdev', '--source', source, '--target', mountpoint]
  await promisify(execFile)('mount', words, { timeout: RECORD_MS_MAX }).catch((error: Error) =>
    log.warning("'umount' may not wait for this mount's changes", { reason: error.message }),
  )
}
