/** Checks that this machine's mounts run the installed version. */

import type { MountedVolume } from '@ashlar/fuse'
import { findWorker, installedBuild, listed } from '@ashlar/host'
import { NO_CONTROL, ownMounts } from '../remount.ts'
import { type Finding, ok, warning } from './finding.ts'

const MOUNT_AGAIN = 'Stop the programs that use it, unmount it, and mount again.'
const UNLESS_GLUSTERFS = `${MOUNT_AGAIN} A working mount of GlusterFS can stay as it is.`

export function checkMounts(): Promise<Finding[]> {
  return Promise.all(ownMounts().map(checkMount))
}

async function checkMount(mount: MountedVolume): Promise<Finding> {
  const name = listed([mount.mountpoint])
  try {
    using worker = await findWorker(mount)
    if (worker === undefined) return warning('mounts', `${name}: ${NO_CONTROL}.`, UNLESS_GLUSTERFS)
    const { build, version, pid, recovery } = worker.status
    if (build !== installedBuild())
      return warning(
        'mounts',
        `${name} runs other code (${version}) than is installed.`,
        "Run 'ashlar remount --all'.",
      )
    if (recovery === 'unheld')
      return warning(
        'mounts',
        `${name} has lost its holder, and will not survive a crash.`,
        MOUNT_AGAIN,
      )
    return ok('mounts', `${name}, served by process ${pid}`)
  } catch (error) {
    return warning(
      'mounts',
      `${name} was not checked: ${(error as Error).message}.`,
      "Read the mount's log.",
    )
  }
}
