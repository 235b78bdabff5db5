/**
 * Bricks on this machine that a mount would cover. A brick opens its files by path, so under a
 * mount it would send its own I/O through that mount: a deadlock, or writes to the wrong volume.
 */

import { existsSync, readdirSync, readFileSync, realpathSync } from 'node:fs'
import { join } from 'node:path'
import type { Volfile } from '@ashlar/core'

/** A brick that is at, below or above the mount point; undefined if there is none. */
export function brickOverlapping(
  mountpoint: string,
  volfile: Volfile,
  workDirectory: string,
): string | undefined {
  const target = orElse(() => realpathSync(mountpoint), mountpoint)
  const ofVolume = volfile.nodes.flatMap(node => node.options.get('remote-subvolume') ?? [])
  return [...new Set([...ofVolume, ...storedBricks(workDirectory)])].find(path => {
    const brick = orElse(() => realpathSync(path), undefined)
    if (brick === undefined || !(contains(target, brick) || contains(brick, target))) return false
    // The path may be that of a brick on another server, and an ordinary directory here.
    return existsSync(join(brick, '.glusterfs'))
  })
}

function contains(directory: string, path: string): boolean {
  return join(path, '/').startsWith(join(directory, '/'))
}

/** Brick paths of all volumes in glusterd's state; none on a machine that is only a client. */
function storedBricks(workDirectory: string): string[] {
  const list = (directory: string): string[] =>
    orElse(() => readdirSync(directory), []).map(name => join(directory, name))
  return list(join(workDirectory, 'vols'))
    .flatMap(volume => list(join(volume, 'bricks')))
    .flatMap(file => /^path=(.+)$/m.exec(orElse(() => readFileSync(file, 'utf8'), ''))?.[1] ?? [])
}

function orElse<T, F>(read: () => T, fallback: F): T | F {
  try {
    return read()
  } catch {
    return fallback
  }
}
