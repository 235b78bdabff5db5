/** A new file system on a loop device. It needs root. */

import { execFileSync } from 'node:child_process'
import { mkdirSync, mkdtempSync, rmSync, truncateSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'

export type FileSystem = 'xfs' | 'btrfs' | 'ext4'

export interface LoopDisk {
  readonly path: string
  remove(): void
}

/** Creates a sparse file with an empty file system. */
export function createImage(image: string, type: FileSystem, bytes: number): void {
  writeFileSync(image, '')
  truncateSync(image, bytes)
  execFileSync(`mkfs.${type}`, ['-q', image], { stdio: 'pipe' })
}

export function loopDisk(type: FileSystem, bytes: number): LoopDisk {
  const home = mkdtempSync(`${tmpdir()}/ashlar-${type}-`)
  const [image, path] = [`${home}/image`, `${home}/mount`]
  createImage(image, type, bytes)
  mkdirSync(path)
  execFileSync('mount', ['-o', 'loop', image, path])
  return {
    path,
    remove() {
      execFileSync('umount', ['--lazy', path])
      rmSync(home, { recursive: true })
    },
  }
}
