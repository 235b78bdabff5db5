/**
 * Finds recent changes in a btrfs subvolume without a crawl. Needs root.
 * Facts: linux/btrfs.h, linux/btrfs_tree.h.
 */

import { decodeName, Errno } from '@ashlar/core'
import { native, outcome } from './ffi.ts'

const ioctlCall = native('int ioctl(int, unsigned long, void *)')

const BTRFS_IOC_TREE_SEARCH = 0xd0009411
const BTRFS_IOC_INO_LOOKUP = 0xd0009412
const ARGS_BYTES = 4096
const U64_MAX = 2n ** 64n - 1n
const LAST_INODE = U64_MAX - 255n
const INODE_ITEM = 1
const DIR_INDEX = 96

/** Offsets in btrfs_ioctl_search_args, btrfs_ioctl_search_header, btrfs_dir_item and btrfs_ioctl_ino_lookup_args. */
// biome-ignore format: one line for each structure
const AT = {
  search: { minInode: 8, maxInode: 16, minOffset: 24, maxOffset: 32, minGeneration: 40, maxGeneration: 48, minType: 56, maxType: 60, count: 64, items: 104 },
  header: { inode: 8, offset: 16, type: 24, length: 28, data: 32 },
  entry: { generation: 17, name: 30 },
  lookup: { inode: 8, path: 16 },
} as const
/** In btrfs_inode_item. */
const CHANGED_IN_AT = 8

interface Key {
  readonly inode: bigint
  readonly type: number
  readonly offset: bigint
}

interface Item extends Key {
  readonly data: Buffer
}

/** The generation (transaction) that has last changed an inode in the subvolume of `fd`, or −errno. */
export function inodeGeneration(fd: number, inode: number | bigint): number {
  const items = search(fd, { inode: BigInt(inode), type: INODE_ITEM, offset: 0n }, 0)
  if (typeof items === 'number') return items
  const [item] = items
  if (item?.inode !== BigInt(inode) || item.type !== INODE_ITEM) return -Errno.ENOENT
  return Number(item.data.readBigUInt64LE(CHANGED_IN_AT))
}

/** The names that were added in `generation` or later, by their directory's inode, or −errno. */
export function namesAddedSince(fd: number, generation: number): Map<number, string[]> | number {
  const added = new Map<number, string[]>()
  for (let from: Key = { inode: 0n, type: DIR_INDEX, offset: 0n }; ; ) {
    const items = search(fd, from, generation)
    if (typeof items === 'number') return items
    const last = items.at(-1)
    if (last === undefined) return added
    for (const { inode, type, data } of items) {
      if (type !== DIR_INDEX || data.readBigUInt64LE(AT.entry.generation) < generation) continue
      const names = added.get(Number(inode)) ?? []
      names.push(decodeName(data.subarray(AT.entry.name)))
      added.set(Number(inode), names)
    }
    from = {
      inode: last.type > DIR_INDEX ? last.inode + 1n : last.inode,
      type: DIR_INDEX,
      offset: last.type === DIR_INDEX ? last.offset + 1n : 0n,
    }
  }
}

/** A directory's path from the subvolume's root, with a slash after each name, or −errno. */
export function pathInSubvolume(fd: number, inode: number | bigint): string | number {
  const args = Buffer.alloc(ARGS_BYTES)
  args.writeBigUInt64LE(BigInt(inode), AT.lookup.inode)
  const result = outcome(ioctlCall(fd, BTRFS_IOC_INO_LOOKUP, args))
  return result < 0 ? result : decodeName(args, AT.lookup.path, args.indexOf(0, AT.lookup.path))
}

/** The next items of any type. The kernel skips the tree blocks that are older than `generation`. */
function search(fd: number, from: Key, generation: number): Item[] | number {
  const args = Buffer.alloc(ARGS_BYTES)
  args.writeBigUInt64LE(from.inode, AT.search.minInode)
  args.writeBigUInt64LE(LAST_INODE, AT.search.maxInode)
  args.writeBigUInt64LE(from.offset, AT.search.minOffset)
  args.writeBigUInt64LE(U64_MAX, AT.search.maxOffset)
  args.writeBigUInt64LE(BigInt(generation), AT.search.minGeneration)
  args.writeBigUInt64LE(U64_MAX, AT.search.maxGeneration)
  args.writeUInt32LE(from.type, AT.search.minType)
  args.writeUInt32LE(DIR_INDEX, AT.search.maxType)
  args.writeUInt32LE(ARGS_BYTES / AT.header.data, AT.search.count)
  const result = outcome(ioctlCall(fd, BTRFS_IOC_TREE_SEARCH, args))
  if (result < 0) return result
  const items: Item[] = []
  for (
    let rest = args.subarray(AT.search.items);
    items.length < args.readUInt32LE(AT.search.count);
  ) {
    const end = AT.header.data + rest.readUInt32LE(AT.header.length)
    items.push({
      inode: rest.readBigUInt64LE(AT.header.inode),
      type: rest.readUInt32LE(AT.header.type),
      offset: rest.readBigUInt64LE(AT.header.offset),
      data: rest.subarray(AT.header.data, end),
    })
    rest = rest.subarray(end)
  }
  return items
}
