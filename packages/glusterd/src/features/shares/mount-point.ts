/**
 * The mount point of a share. It is on a read-only tmpfs of its own, so that a gateway cannot write to
 * the bare directory even while glusterd is down and cannot withdraw the share.
 */

import { existsSync, mkdirSync, rmdirSync } from 'node:fs'
import { dirname } from 'node:path'
import { errnoText } from '@ashlar/core'
import * as sys from '@ashlar/sys'

export function isMounted(path: string): boolean {
  return sys.mounts().some(mount => mount.path === path)
}

/** `searchable`: every user may reach it. Throws if it cannot be created. */
export function createMountPoint(path: string, searchable: boolean): void {
  const target = dirname(path)
  const mount = (flags: number): void => {
    const data = `size=4k,mode=${searchable ? 755 : 700}`
    const result = sys.mount({ source: 'ashlar-share', target, type: 'tmpfs', flags, data })
    if (result < 0) throw new Error(`${target} cannot be mounted: ${errnoText(-result)}`)
  }
  removeMountPoint(path)
  mkdirSync(target, { recursive: true })
  mount(0)
  mkdirSync(path, { mode: 0 })
  mount(sys.MS_REMOUNT | sys.MS_RDONLY)
}

/** Also detaches the mount of a process that has died, without a request to it. */
export function removeMountPoint(path: string): void {
  const target = dirname(path)
  const result = isMounted(target) ? sys.umount(target, sys.MNT_DETACH) : 0
  if (result < 0) throw new Error(`${target} cannot be unmounted: ${errnoText(-result)}`)
  if (existsSync(target)) rmdirSync(target)
}
