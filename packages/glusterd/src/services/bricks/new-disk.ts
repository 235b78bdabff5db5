/** Recognizes the new, empty disk that `reset-brick … commit` takes without `force`. */

import { existsSync, statSync } from 'node:fs'
import { dirname, join, relative } from 'node:path'
import { ManagementError } from '@ashlar/contract'
import { type Brick, brickName } from '../../model/volume/volume.ts'
import { hasVolumeId, mountPoint, refuseUsed } from '../../system/brick-directory.ts'
import { realPathOf } from '../../system/brick-location.ts'
import { hasOldFiles } from './old-files.ts'

/** Throws ManagementError. If the disk is not mounted, self-heal would fill the file system below it. */
export function requireNewDisk(brick: Brick, rootPath: string): void {
  const { path, mountDirectory } = brick
  let existing = path
  while (!existsSync(existing)) existing = dirname(existing)
  const realPath = join(realPathOf(existing), relative(existing, path))
  const mount = mountPoint(existing)
  const isOnRoot = statSync(mount).dev === statSync(rootPath).dev
  const hasLostMount =
    mountDirectory !== '' && depthOf(relative(mount, realPath)) > depthOf(mountDirectory)
  // GlusterFS's message. It advises `force`, which is wrong for a disk that is not mounted.
  if (!hasLostMount && hasVolumeId(path)) {
    throw new ManagementError(
      'BRICK_IN_USE',
      'Brick not available.It may be containing or be contained by an existing brick.' +
        "Use 'force' option to override this.",
    )
  }
  if (isOnRoot || hasLostMount) {
    const place = isOnRoot ? 'the root partition' : `the file system of ${mount}`
    throw new ManagementError(
      'BRICK_INVALID',
      `No disk is mounted for brick ${brickName(brick)}: it would be on ${place}. Mount the new disk, or add 'force' to put the brick there.`,
    )
  }
  if (hasOldFiles(path)) {
    throw new ManagementError(
      'BRICK_IN_USE',
      `Brick ${brickName(brick)} is not empty. Mount the new disk, or add 'force' to use this directory.`,
    )
  }
  refuseUsed(realPath)
}

function depthOf(path: string): number {
  return path.split('/').filter(name => name !== '').length
}
