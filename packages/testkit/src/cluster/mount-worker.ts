/** The process that serves a mount, which changes with each handover and recovery. */

import type { TestServer } from './test-pool.ts'
import { until, WAIT_MS } from './until.ts'

/** Its pid in the machine. */
export async function mountWorker(host: TestServer, mountpoint: string): Promise<number> {
  const device = `$(awk '$5 == "${mountpoint}" { device = $3 } END { print device }' /proc/self/mountinfo)`
  return Number(await host.sh(`ls /run/gluster/mounts | sed -n "s/^${device}.\\([0-9]*\\)$/\\1/p"`))
}

/** Resolves when another worker has taken its place. */
export async function killMountWorker(host: TestServer, mountpoint: string): Promise<void> {
  const pid = await mountWorker(host, mountpoint)
  if (!(pid > 1)) throw new Error(`${mountpoint} has no worker`)
  await host.sh(`kill -KILL ${pid}`)
  await until('the mount has a new worker', WAIT_MS, async () => {
    await host.sh(`stat -f ${mountpoint}`)
    // A new worker serves calls just before it registers.
    const next = await mountWorker(host, mountpoint)
    return next > 1 && next !== pid
  })
}
