/** Tests the mount of a share with a request that only a brick can answer: the path of the mount's root. */

import { posix } from 'node:path'
import { Errno, errnoText } from '@ashlar/core'
import { type MountWorker, workerAt } from '@ashlar/host'
import type { MountedShare } from './gateway.ts'

const BRICKS_MS_MAX = 5000

export interface MountFault {
  /**
   * `process`: the mount's process does not reply. `bricks`: it cannot read the directory.
   * `displaced`: the directory was deleted or renamed, and the mount is still bound to it.
   */
  readonly kind: 'process' | 'bricks' | 'displaced'
  readonly cause: string
}

/** Goes through the control socket, because a system call on a hanging mount would block a thread of glusterd. */
export async function probeMount({ share, path }: MountedShare): Promise<MountFault | undefined> {
  try {
    using worker = await workerAt(path)
    return await rootFault(worker, share.directory)
  } catch (error) {
    return { kind: 'process', cause: (error as Error).message }
  }
}

async function rootFault(
  { channel }: MountWorker,
  directory: string,
): Promise<MountFault | undefined> {
  try {
    const root = await channel.call('root', {}, BRICKS_MS_MAX)
    if ('path' in root)
      return posix.resolve('/', root.path) === directory
        ? undefined
        : { kind: 'displaced', cause: 'renamed' }
    return directory !== '/' && (root.errno === Errno.ENOENT || root.errno === Errno.ESTALE)
      ? { kind: 'displaced', cause: 'deleted' }
      : { kind: 'bricks', cause: errnoText(root.errno) }
  } catch (error) {
    return { kind: 'bricks', cause: (error as Error).message }
  }
}
