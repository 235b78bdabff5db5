/** Checks of brick directories. */

import { mkdtempSync, rmSync } from 'node:fs'
import { join } from 'node:path'
import type { VolumeView } from '@ashlar/contract'
import { Errno, errnoText } from '@ashlar/core'
import { lgetxattr, lsetxattr } from '@ashlar/sys'
import { isRoot } from '../executables.ts'
import { failure, type Finding, ok } from './finding.ts'

const VOLUME_ID_XATTR = 'trusted.glusterfs.volume-id'
/** A brick that runs without root stores `trusted.*` xattrs under this prefix. */
const UNPRIVILEGED_PREFIX = 'user.'

/** Verifies that a brick of this server has its volume's id. Changes nothing. */
export function checkBrick(volume: VolumeView, path: string): Finding {
  const results = [VOLUME_ID_XATTR, UNPRIVILEGED_PREFIX + VOLUME_ID_XATTR].map(name =>
    lgetxattr(`${path}/`, name),
  )
  const id = results.find(result => typeof result !== 'number')
  if (id?.toString('hex') === volume.id.replaceAll('-', ''))
    return ok('brick', `${path} has the id of volume ${volume.name}`)
  const errno = -(results[0] as number) as Errno
  const cause =
    id !== undefined
      ? 'belongs to another volume'
      : errno === Errno.ENODATA
        ? `has no ${VOLUME_ID_XATTR} xattr`
        : `cannot be read: ${errnoText(errno)}`
  return failure(
    'brick',
    `${path} of volume ${volume.name} ${cause}.`,
    "Mount the brick's disk. If the disk was replaced, run 'gluster volume reset-brick'.",
  )
}

/** Verifies that `path` could hold a brick, by setting an xattr on a temporary subdirectory. */
export function checkBrickDirectory(path: string): Finding {
  let probe: string
  try {
    probe = mkdtempSync(join(path, '.ashlar-doctor-'))
  } catch (error) {
    const message = `${path} cannot be written: ${(error as NodeJS.ErrnoException).code}.`
    return failure('xattrs', message, 'Name a directory that exists and that this user can write.')
  }
  const name = `${isRoot() ? '' : UNPRIVILEGED_PREFIX}trusted.glusterfs.test`
  const result = lsetxattr(probe, name, Buffer.from('working'))
  rmSync(probe, { recursive: true })
  if (result === 0) return ok('xattrs', `${path} supports ${name.split('.')[0]}.* xattrs`)
  return failure(
    'xattrs',
    `${name} cannot be set in ${path}: ${errnoText(-result)}.`,
    'Use XFS or ext4. In a container, root needs CAP_SYS_ADMIN for trusted.* xattrs.',
  )
}
