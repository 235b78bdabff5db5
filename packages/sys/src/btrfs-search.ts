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

/** Offsets in btrfs_ioctl_search_args, btrfs_ioctl_search_header and btrfs_ioctl_ino_lookup_args. */
// biome-ignore format: one line for each structure
const AT = {
  search: { minInode: 8, maxInode: 16, minGeneration: 40, maxGeneration: 48, count: 64, items: 104 },
  header: { inode: 8, type: 24, length: 28, data: 32 },
  lookup: { inode: 8, path: 16 },
} as const
/** In btrfs_inode_item. */
const CHANGED_IN_AT = 8

interface Item {
  readonly inode: bigint
  readonly type: number
  readonly data: Buffer
}

/** The generation (transaction) that has last changed an inode in the subvolume of `fd`, or −errno. */
export function inodeGeneration(fd: number, inode: number | bigint): number {
  const items = search(fd, BigInt(inode), 0)
  if (typeof items === 'number') return items
  const [item] = items
  if (item?.inode !== BigInt(inode) || item.type !== INODE_ITEM) return -Errno.ENOENT
  return Number(item.data.readBigUInt64LE(CHANGED_IN_AT))
}

/** The inodes that have changed in `generation` or later, or −errno. */
export function inodesChangedSince(fd: number, generation: number): bigint[] | number {
  const changed: bigint[] = []
  for (let from = 0n; ;) {
    const items = search(fd, from, generation)
    if (typeof items === 'number') return items
    const last = items.at(-1)
    if (last === undefined) return changed
    for (const { inode, type, data } of items)
      if (type === INODE_ITEM && data.readBigUInt64LE(CHANGED_IN_AT) >= generation)
        changed.push(inode)
    from = last.inode + 1n
  }
}

/** One of an inode's paths from the subvolume's root, with a slash after each name, or −errno. */
export function pathInSubvolume(fd: number, inode: number | bigint): string | number {
  const args = Buffer.alloc(ARGS_BYTES)
  args.writeBigUInt64LE(BigInt(inode), AT.lookup.inode)
  const result = outcome(ioctlCall(fd, BTRFS_IOC_INO_LOOKUP, args))
  return result < 0 ? result : decodeName(args, AT.lookup.path, args.indexOf(0, AT.lookup.path))
}

/** Some items from this inode on. The kernel skips the tree blocks that are older than `generation`. */
function search(fd: number, from: bigint, generation: number): Item[] | number {
  const args = Buffer.alloc(ARGS_BYTES)
  args.writeBigUInt64LE(from, AT.search.minInode)
  args.writeBigUInt64LE(LAST_INODE, AT.search.maxInode)
  args.writeBigUInt64LE(BigInt(generation), AT.search.minGeneration)
  args.writeBigUInt64LE(U64_MAX, AT.search.maxGeneration)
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
      data: rest.subarray(AT.header.data, end),
    })
    rest = rest.subarray(end)
  }
  return items
}
