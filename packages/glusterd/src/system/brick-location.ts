/**
 * Where a brick directory really is. Two paths can name one directory through symbolic links or bind
 * mounts, so bricks are compared by device and inode number.
 */

import { realpathSync, statSync } from 'node:fs'
import { basename, dirname, join } from 'node:path'

/**
 * Every way to name a directory as `DEVICE:INODE/REST/`, one for each of its ancestors that exists,
 * starting from the deepest. The directory itself need not exist.
 */
export type BrickLocation = readonly string[]

/** Resolves symbolic links in the part of the path that exists. */
export function realPathOf(path: string): string {
  try {
    return realpathSync(path)
  } catch {
    return path === dirname(path) ? path : join(realPathOf(dirname(path)), basename(path))
  }
}

export function locate(path: string): BrickLocation {
  const names: string[] = []
  let rest = '/'
  for (let at = realPathOf(path); ; at = dirname(at)) {
    try {
      const { dev, ino } = statSync(at, { bigint: true })
      names.push(`${dev}:${ino}${rest}`)
    } catch {
      // It does not exist yet, or is on a failed disk: its ancestors identify it.
    }
    if (at === dirname(at)) return names
    rest = `/${basename(at)}${rest}`
  }
}

/** True if `inner` is `outer` or is below it. */
export function contains(outer: BrickLocation, inner: BrickLocation): boolean {
  const [name] = outer
  return name !== undefined && inner.some(each => each.startsWith(name))
}
