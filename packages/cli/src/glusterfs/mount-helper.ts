/**
 * mount.glusterfs: the helper that mount(8) runs for `mount -t glusterfs SERVER:/VOLUME DIR`.
 * Starts glusterfs, or changes the flags of an existing mount.
 */

import { spawnSync } from 'node:child_process'
import { accessSync, constants, realpathSync, statSync } from 'node:fs'
import { errnoText, VERSION } from '@ashlar/core'
import { mount, mounts, MS_REMOUNT } from '@ashlar/sys'
import { logFileOf, parseGlusterfsArguments, UsageError } from './arguments.ts'
import { kernelOptions } from './kernel-options.ts'
import { type MountRequest, parseMountWords } from './mount-options.ts'
import { newFlags } from './running-flags.ts'

/** As in the first line of bin/glusterfs; bin/engine.mjs says why. */
const ENGINE_THREADS = '--v8-pool-size=1'
const WORKER_THREADS = '16'
/** mount(8)'s exit status for "mount failure". */
const MOUNT_FAILURE = 32

const USAGE = `Usage: mount.glusterfs SERVER:/VOLUME[/SUBDIR] MOUNT-POINT [-fnsv] [-o OPTION[,OPTION…]]
       mount.glusterfs VOLFILE MOUNT-POINT [-fnsv] [-o OPTION[,OPTION…]]
`

/** Returns the exit status. `glusterfs` is the path of that program. */
export function runMountHelper(glusterfs: string, words: readonly string[]): number {
  if (words.includes('-h') || words.includes('--help')) return print(USAGE)
  if (words.includes('-V') || words.includes('--version'))
    return print(`glusterfs (Ashlar) ${VERSION}\n`)
  try {
    const request = parseMountWords(words)
    for (const warning of request.warnings) complain(warning)
    return request.remount ? remount(request) : mountVolume(glusterfs, request)
  } catch (error) {
    if (!(error instanceof UsageError)) throw error
    complain(`${error.message}\n${USAGE.trimEnd()}`)
    return 1
  }
}

function print(text: string): number {
  process.stdout.write(text)
  return 0
}

function complain(message: string): void {
  process.stderr.write(`mount.glusterfs: ${message}\n`)
}

function mountVolume(glusterfs: string, request: MountRequest): number {
  const flags = [
    ...request.servers.map(server => `--volfile-server=${server}`),
    ...(request.volume === undefined ? [] : [`--volfile-id=${request.volume}`]),
    `--fs-display-name=${request.source}`,
    ...request.flags,
    request.mountpoint,
  ]
  const logFile = logFileOf(parseGlusterfsArguments(flags))
  checkMountpoint(request.mountpoint)
  if (request.verbose) print(`mount.glusterfs: ${glusterfs} ${flags.join(' ')}\n`)
  if (request.fake) return 0
  if (isMountedVolume(request.mountpoint))
    throw new UsageError(`${request.mountpoint} is a mounted volume already`)
  const result = spawnSync(process.execPath, [ENGINE_THREADS, glusterfs, ...flags], {
    stdio: ['ignore', 'inherit', 'inherit'],
    env: { UV_THREADPOOL_SIZE: WORKER_THREADS, ...process.env },
  })
  if (result.status === 0) return 0
  const log = isWritable(logFile) ? ` Its log is ${logFile}` : ''
  process.stderr.write(`Mount failed.${log}\n`)
  return 1
}

/** Changes the kernel's flags. The running client keeps the options that it was started with. */
function remount({ source, mountpoint, flags, kernel, fake }: MountRequest): number {
  checkMountpoint(mountpoint)
  if (!isMountedVolume(mountpoint)) {
    complain(`${mountpoint} is not a mounted volume`)
    return MOUNT_FAILURE
  }
  const ignored = newFlags(mountpoint, flags).filter(
    flag => !/^--(fuse-mountopts|subdir-mount|volfile)=/.test(flag),
  )
  if (ignored.length > 0) {
    const options = ignored.map(flag => flag.slice('--'.length)).join(',')
    complain(`a remount changes generic options only; to change ${options}, unmount and mount`)
  }
  if (fake) return 0
  const wanted = kernelOptions(kernel).flags | MS_REMOUNT
  const result = mount({ source, target: mountpoint, type: '', flags: wanted, data: '' })
  if (result === 0) return 0
  complain(`cannot remount ${mountpoint}: ${errnoText(-result)}`)
  return MOUNT_FAILURE
}

function isMountedVolume(path: string): boolean {
  const real = realpathSync(path)
  return mounts().some(each => each.path === real && each.type === 'fuse.glusterfs')
}

function isWritable(path: string): boolean {
  try {
    accessSync(path, constants.W_OK)
    return true
  } catch {
    return false
  }
}

function checkMountpoint(path: string): void {
  try {
    if (!statSync(path).isDirectory())
      throw new UsageError(`the mount point ${path} is not a directory`)
  } catch (error) {
    if (error instanceof UsageError) throw error
    const { code } = error as NodeJS.ErrnoException
    if (code === 'ENOTCONN')
      throw new UsageError(
        `${path} is still the mount of a process that has ended: run 'umount ${path}' first`,
      )
    throw new UsageError(`the mount point ${path} cannot be used: ${code ?? String(error)}`)
  }
}
