/** Reads file system totals and heal index sizes, without blocking glusterd's thread. */

import { access, stat, statfs } from 'node:fs/promises'
import { join } from 'node:path'
import { hasVolumeId } from '../../system/brick-directory.ts'
import type { FilesystemReport } from './procedures.ts'

/** The id of the file system that holds `path`; undefined if the path is not accessible. */
export function filesystemOf(path: string): Promise<string | undefined> {
  return stat(path).then(
    ({ dev }) => String(dev),
    () => undefined,
  )
}

/**
 * False for the empty directory that an unmounted disk can leave at a brick's path. getxattr blocks
 * the thread, so it is called only for a directory without `.glusterfs`.
 */
export function holdsBrick(path: string): Promise<boolean> {
  return access(join(path, '.glusterfs')).then(
    () => true,
    () => hasVolumeId(path),
  )
}

/** The figures of df(1). Undefined if the path is not accessible. */
export async function measureFilesystem(
  path: string,
  rootPath: string,
): Promise<FilesystemReport | undefined> {
  const id = await filesystemOf(path)
  const totals = await statfs(path).catch(() => undefined)
  if (id === undefined || totals === undefined) return undefined
  const { bsize, blocks, bfree, bavail } = totals
  return {
    id,
    isRoot: id === (await filesystemOf(rootPath)),
    totalBytes: blocks * bsize,
    usedBytes: (blocks - bfree) * bsize,
    freeBytes: bavail * bsize,
  }
}
