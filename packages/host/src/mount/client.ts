/** Finds the worker of a mount, for `ashlar remount`, `ashlar doctor` and an unmount. */

import { type MountedVolume, volumeAt } from '@ashlar/fuse'
import type { Channel } from './channel.ts'
import type { MountStatus } from './protocol.ts'
import { connectTo, socketDirectory, workerSockets } from './sockets.ts'
import { STATUS_MS_MAX } from './takeover.ts'

/** Shorter than the 90 s that systemd gives an unmount. */
const SYNC_MS_MAX = 80_000
const REPLIES_BYTES_MAX = 16 * 1024 * 1024

export interface MountWorker extends Disposable {
  readonly channel: Channel
  readonly status: MountStatus
}

/** Undefined if no process of the mount listens. Rejects if one does not reply, or belongs to another user. */
export async function findWorker({ device, uid }: MountedVolume): Promise<MountWorker | undefined> {
  let problem: Error | undefined
  for (const { path } of workerSockets(socketDirectory(uid), device)) {
    const channel = await connectTo(path, uid)
    if (channel === undefined) continue
    channel.closeAfter(REPLIES_BYTES_MAX)
    try {
      const status = await channel.call('status', {}, STATUS_MS_MAX)
      return { channel, status, [Symbol.dispose]: () => channel.close() }
    } catch (error) {
      problem = error as Error
    }
  }
  if (problem !== undefined) throw problem
  return undefined
}

/** Also rejects if no volume is mounted at the path, or no process listens. */
export async function workerAt(mountpoint: string): Promise<MountWorker> {
  const mount = volumeAt(mountpoint)
  const worker = mount && (await findWorker(mount))
  if (worker === undefined) throw new Error(`no process serves ${mountpoint}`)
  return worker
}

/**
 * Call before an unmount. Returns the reason if changes may be lost. A mount of GlusterFS, and one
 * whose process has died, have no worker, and nothing that could still be synced.
 */
export async function syncMountAt(mountpoint: string): Promise<string | undefined> {
  try {
    const mount = volumeAt(mountpoint)
    using worker = mount && (await findWorker(mount))
    if (worker?.status.syncs !== true) return undefined
    const isSynced = await worker.channel.call('sync', {}, SYNC_MS_MAX)
    return isSynced ? undefined : "some writes have not reached the bricks' disks"
  } catch (error) {
    return (error as Error).message
  }
}
