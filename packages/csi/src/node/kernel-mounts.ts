/**
 * Bind mounts, unmounts and statfs. The plug-in must never wait for a FUSE request itself: after a worker's
 * crash, only the plug-in can start the process that would reply.
 */

import { execFile } from 'node:child_process'
import { mkdirSync, realpathSync, rmdirSync } from 'node:fs'
import { basename, dirname, join } from 'node:path'
import { Errno, errnoText, systemClock } from '@ashlar/core'
import { unmountPath, volumeAt } from '@ashlar/fuse'
import * as sys from '@ashlar/sys'
import { CsiError, tolerate } from '../grpc/status.ts'

const STATFS_MS_MAX = 10_000
/** A remount clears those that it does not repeat. */
const INHERITED_FLAGS: Readonly<Record<string, number>> = {
  nosuid: sys.MS_NOSUID,
  nodev: sys.MS_NODEV,
  noexec: sys.MS_NOEXEC,
  nosymfollow: sys.MS_NOSYMFOLLOW,
}

interface Amount {
  readonly total: number
  readonly used: number
  readonly available: number
}

/** The path as the mount table has it, without a call on the mount itself. */
export function tablePath(path: string): string {
  try {
    return join(realpathSync(dirname(path)), basename(path))
  } catch (error) {
    return tolerate('ENOENT')(error) ?? path
  }
}

export function isReadOnly(path: string): boolean {
  return optionsOf(path).includes('ro')
}

/** Never recursive: a missing parent means that kubelet has another directory. */
export function createMountPoint(path: string): void {
  try {
    mkdirSync(path, { mode: 0o750 })
  } catch (error) {
    tolerate('EEXIST')(error)
  }
}

export function bind(source: string, target: string): void {
  createMountPoint(target)
  mount(source, target, sys.MS_BIND)
}

/** A remount does not propagate to kubelet's namespace, so the mount becomes read-only at `scratch` first. */
export async function bindReadOnly(source: string, target: string, scratch: string): Promise<void> {
  const inherited = optionsOf(source).reduce(
    (flags, option) => flags | (INHERITED_FLAGS[option] ?? 0),
    0,
  )
  await unmount(scratch, { lazy: true })
  try {
    bind(source, scratch)
    mount(source, scratch, sys.MS_REMOUNT | sys.MS_BIND | sys.MS_RDONLY | inherited)
    bind(scratch, target)
  } finally {
    await unbind(scratch)
  }
}

/** Never recursive: files below the path would be a pod's data. */
export async function unbind(path: string): Promise<void> {
  await unmount(path, { lazy: true })
  try {
    rmdirSync(path)
  } catch (error) {
    tolerate('ENOENT')(error)
  }
}

export async function unmount(path: string, { lazy }: { readonly lazy: boolean }): Promise<void> {
  while (volumeAt(path) !== undefined) {
    const result = await unmountPath(path, lazy)
    if (result < 0)
      throw new CsiError(
        result === -Errno.EBUSY ? 'FAILED_PRECONDITION' : 'INTERNAL',
        `cannot unmount ${path}: ${errnoText(-result)}`,
      )
  }
}

/** Resolves with the reason if it fails. A child makes the call, because not even SIGKILL may end the wait. */
export function statfs(path: string): Promise<{ bytes: Amount; inodes: Amount } | string> {
  return new Promise(resolve => {
    const env = { PATH: process.env['PATH'], LC_ALL: 'C' }
    const child = execFile(
      'stat',
      ['-f', '-c', '%S %b %f %a %c %d', path],
      { env },
      (error, out, complaint) => {
        timer.cancel()
        if (error !== null) return resolve(complaint.trim().replace(/.*: /s, '') || error.message)
        const [unit = 0, blocks = 0, free = 0, available = 0, files = 0, freeFiles = 0] = out
          .split(' ')
          .map(Number)
        resolve({
          bytes: {
            total: blocks * unit,
            used: (blocks - free) * unit,
            available: available * unit,
          },
          inodes: { total: files, used: files - freeFiles, available: freeFiles },
        })
      },
    )
    const timer = systemClock.after(STATFS_MS_MAX, () => {
      child.kill('SIGKILL')
      resolve(`no reply within ${STATFS_MS_MAX / 1000} s`)
    })
  })
}

function optionsOf(path: string): string[] {
  return sys.mountOf(path)?.options.split(',') ?? []
}

function mount(source: string, target: string, flags: number): void {
  const result = sys.mount({ source, target, flags, type: '', data: '' })
  if (result < 0) throw new Error(`cannot bind ${source} to ${target}: ${errnoText(-result)}`)
}
