/** The volumes that are mounted, from /proc. Unlike a stat, reading that cannot hang on a mount. */

import { readFileSync } from 'node:fs'
import { FS_SUBTYPE } from './mount.ts'

export interface MountedVolume {
  readonly mountpoint: string
  /** `major:minor`. Bind mounts share it. */
  readonly device: string
  /** The user who mounted it. */
  readonly uid: number
}

/** In the order of mounting; see proc(5). Empty without /proc. */
export function mountedVolumes(table = readTable()): MountedVolume[] {
  return table.split('\n').flatMap(line => {
    const [, , device = '', , path = '', ...rest] = line.split(' ')
    const [type, , options = ''] = rest.slice(rest.indexOf('-') + 1)
    const uid = Number(/\buser_id=(\d+)/.exec(options)?.[1] ?? 0)
    return type === `fuse.${FS_SUBTYPE}` ? { mountpoint: unescapePath(path), device, uid } : []
  })
}

/** The topmost one. */
export function volumeAt(mountpoint: string, table?: string): MountedVolume | undefined {
  return mountedVolumes(table).findLast(each => each.mountpoint === mountpoint)
}

/** The name of the mount's connection in fusectl: the minor number of its device. */
export function connectionAt(mountpoint: string): string | undefined {
  return volumeAt(mountpoint)?.device.split(':')[1]
}

export function unescapePath(field: string): string {
  return field.replace(/\\([0-7]{3})/g, (_, octal: string) =>
    String.fromCharCode(Number(`0o${octal}`)),
  )
}

function readTable(): string {
  try {
    return readFileSync('/proc/self/mountinfo', 'utf8')
  } catch {
    return ''
  }
}
