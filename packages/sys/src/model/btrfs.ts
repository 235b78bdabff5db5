/** The model of ../btrfs-search.ts. It has one generation, so every inode counts as recently changed. */

import { Errno } from '@ashlar/core'
import { AT_FDCWD } from '../constants.ts'
import type { ModelInode } from './inode.ts'
import { withObject, withOpen } from './paths.ts'

export function isOnBtrfs(path: string): boolean {
  return withObject(AT_FDCWD, path, 'inspect', ({ machine }) => machine.files.type) === 'btrfs'
}

export const inodeGeneration = (): number => 1

export function inodesChangedSince(fd: number): bigint[] | number {
  return withOpen(fd, 'inspect', ({ machine }) => {
    const numbers = Array.from(below(machine.files.root, ''), ([{ ino }]) => BigInt(ino))
    return [...new Set(numbers)]
  })
}

export function pathInSubvolume(fd: number, ino: number | bigint): string | number {
  return withOpen(fd, 'inspect', ({ machine }) => {
    for (const [inode, path] of below(machine.files.root, ''))
      if (inode.ino === Number(ino)) return path
    return -Errno.ENOENT
  })
}

function* below(inode: ModelInode, path: string): Generator<[ModelInode, string]> {
  yield [inode, path]
  for (const [name, entry] of inode.entries) yield* below(entry.inode, `${path}${name}/`)
}
