/**
 * The file system below a brick, for `volume status … detail`.
 */

import type { BrickFilesystem } from '@ashlar/contract'
import { mountOf, statvfs } from '@ashlar/sys'

export { mountOf }

/** Undefined if the directory is not accessible. */
export function brickFilesystem(path: string): BrickFilesystem | undefined {
  const totals = statvfs(path)
  const mount = mountOf(path)
  if (typeof totals === 'number' || mount === undefined) return undefined
  return {
    type: mount.type,
    device: mount.device,
    mountOptions: mount.options,
    inodeSize: INODE_BYTES[mount.type] ?? 'N/A',
    blockSize: totals.bsize,
    bytesTotal: totals.blocks * totals.frsize,
    bytesFree: totals.bfree * totals.frsize,
    inodesTotal: totals.files,
    inodesFree: totals.ffree,
  }
}

/** What mkfs makes by default; the real size is in the superblock, which only root may read. */
const INODE_BYTES: Readonly<Record<string, string>> = { xfs: '512', ext4: '256', ext3: '256' }
