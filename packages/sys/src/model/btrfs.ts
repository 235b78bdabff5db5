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
    const numbers = Array.from(below(machine.files.root), ({ ino }) => BigInt(ino))
    return [...new Set(numbers)]
  })
}

export function pathInSubvolume(fd: number, ino: number | bigint): string | number {
  return withOpen(
    fd,
    'inspect',
    ({ machine }) => pathOf(machine.files.root, Number(ino)) ?? -Errno.ENOENT,
  )
}

function pathOf(directory: ModelInode, ino: number): string | undefined {
  if (directory.ino === ino) return ''
  for (const [name, { inode }] of directory.entries) {
    const path = pathOf(inode, ino)
    if (path !== undefined) return `${name}/${path}`
  }
  return undefined
}

function* below(inode: ModelInode): Generator<ModelInode> {
  yield inode
  for (const entry of inode.entries.values()) yield* below(entry.inode)
}
