/** Checks of this machine that need no running glusterd. */

import { constants, existsSync, readFileSync } from 'node:fs'
import { canAccess, findProgram, isRoot } from '../executables.ts'
import { apparmorAdvice } from '@ashlar/fuse'
import { findEtcd } from '@ashlar/glusterd'
import { failure, type Finding, ok, warning } from './finding.ts'

const KERNEL_MIN = [4, 18] as const
/** A brick holds one descriptor for each file that a client has open. */
const OPEN_FILES_MIN = 65_536

export function checkKernel(release: string): Finding {
  const [major = 0, minor = 0] = release.split('.').map(part => Number.parseInt(part, 10))
  if (major > KERNEL_MIN[0] || (major === KERNEL_MIN[0] && minor >= KERNEL_MIN[1]))
    return ok('kernel', `Linux ${release}`)
  const fix = `Upgrade to Linux ${KERNEL_MIN.join('.')} or later.`
  return failure('kernel', `Linux ${release} is not supported.`, fix)
}

/** Bricks and the library work without FUSE, so these findings are warnings. */
export function checkFuse(): Finding {
  if (!existsSync('/dev/fuse')) {
    const fix = "Run 'modprobe fuse', or pass the device to the container."
    return warning('fuse', 'Mounts need /dev/fuse, which does not exist.', fix)
  }
  if (!canAccess('/dev/fuse', constants.R_OK | constants.W_OK))
    return warning(
      'fuse',
      'This user cannot open /dev/fuse.',
      'Run as root, or chmod 666 /dev/fuse',
    )
  if (!isRoot() && findProgram('fusermount3') === undefined)
    return warning('fuse', 'Mounting without root needs fusermount3.', 'Install the package fuse3.')
  const advice = isRoot() ? undefined : apparmorAdvice()
  if (advice !== undefined)
    return warning('fuse', 'A mount without root can fail with "Permission denied".', `${advice}.`)
  return ok('fuse', '/dev/fuse is accessible')
}

/** Older kernels have no such limits. Facts: the kernel's admin-guide/sysctl/fs.rst. */
export function checkFuseTimeouts(directory = '/proc/sys/fs/fuse'): Finding[] {
  return ['default_request_timeout', 'max_request_timeout'].flatMap(name => {
    const file = `${directory}/${name}`
    const seconds = existsSync(file) ? Number(readFileSync(file, 'utf8')) : 0
    if (seconds === 0) return []
    return warning(
      'fuse',
      `fs.fuse.${name} is ${seconds}. The kernel aborts a whole mount when one call waits ${seconds} s for a brick or a lock.`,
      `Run 'sysctl fs.fuse.${name}=0', remove the setting from /etc/sysctl.d, and mount again.`,
    )
  })
}

const HELPERS = [
  ['mount.glusterfs', "'mount -t glusterfs' and fstab entries need"],
  ['umount.fuse.glusterfs', "To wait until a mount's changes are on the disks, 'umount' needs"],
] as const

export function checkMountHelper(): Finding {
  const missing = HELPERS.find(([name]) => !canAccess(`/sbin/${name}`, constants.X_OK))
  if (missing === undefined)
    return ok('mount helper', '/sbin/mount.glusterfs and /sbin/umount.fuse.glusterfs exist')
  const [name, need] = missing
  return warning(
    'mount helper',
    `${need} /sbin/${name}.`,
    `As root: ln -s "$(command -v ${name})" /sbin/${name}`,
  )
}

/** Bricks inherit glusterd's hard limit. Without a running glusterd, this process's is checked. */
export function checkOpenFiles(glusterdPid: number | undefined): Finding {
  const limits = readFileSync(`/proc/${glusterdPid ?? 'self'}/limits`, 'utf8')
  const hard = Number(/^Max open files +\S+ +(\d+)/m.exec(limits)?.[1] ?? Infinity)
  const message = `${glusterdPid === undefined ? 'This shell' : 'glusterd'} may open ${hard} files`
  if (hard >= OPEN_FILES_MIN) return ok('open files', message)
  return warning(
    'open files',
    `${message}. A brick that reaches the limit fails opens with EMFILE.`,
    `Start glusterd with LimitNOFILE=${OPEN_FILES_MIN} (systemd) or after 'ulimit -n ${OPEN_FILES_MIN}'.`,
  )
}

/** `required`: the pool runs its own etcd. */
export async function checkEtcd(program: string, required: boolean): Promise<Finding> {
  const { path, version, obstacle } = await findEtcd(program)
  if (obstacle === undefined) return ok('etcd', `${path}, version ${version}`)
  const fault = path === undefined ? `'${program}' was not found.` : `${path} cannot run a pool.`
  const message = `${fault} A pool of several servers needs etcd; a single server does not.`
  return (required ? failure : warning)('etcd', message, `${obstacle}.`)
}
