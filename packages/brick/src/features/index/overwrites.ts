/**
 * Overwrites: holds back the first overwrite under a lock of replicate until the disk lists the file.
 *
 * The kernel can write overwritten blocks back before it commits the file's dirty mark, and a
 * blackout would then leave replicas that differ unnoticed. Appended blocks count only with that
 * commit. The list is `unsynced-names`, which keeps a file for a minute after its last lock, so a
 * busy file waits once.
 */

import {
  type ContextKey,
  type Ctx,
  failure,
  type FopArgs,
  type Fops,
  type Inode,
  type Layer,
  targetOf,
  wrapFops,
  type XlatorSelf,
} from '@ashlar/core'
import { isTransaction } from './evidence.ts'
import type { RecentChanges } from './recent-changes.ts'

export interface OverwritesDeps {
  readonly self: Pick<XlatorSelf, 'child' | 'contextKey'>
  readonly list: RecentChanges
  /** Returns 0 or −errno; undefined if the list is on the disk. */
  readonly syncList: () => Promise<number> | undefined
  /** Infinity if the size cannot be read. */
  readonly sizeOf: (inode: Inode) => number
}

interface LockedFile {
  /** A change before this offset must wait. Undefined until the lock's first change. */
  size: number | undefined
  /** A sync has covered the file's entry, if the list still has that. */
  isDurable: boolean
  syncing: Promise<number> | undefined
}

export function listingOverwrites({ self, list, syncList, sizeOf }: OverwritesDeps): Layer {
  const files: ContextKey<LockedFile> = self.contextKey()

  const listed = (inode: Inode, file: LockedFile): Promise<number> | undefined => {
    file.isDurable &&= list.has(inode.gfid)
    list.touch(inode.gfid)
    const finish = (result: number): number => {
      file.syncing = undefined
      file.isDurable = result === 0
      if (result === 0) file.size = 0
      return result
    }
    const syncing = file.isDurable ? undefined : syncList()
    if (syncing === undefined) finish(0)
    return syncing?.then(finish)
  }

  /** `from`: the lowest offset whose block the change can modify in place. */
  const change = <A, R>(
    call: (ctx: Ctx, args: A) => Promise<R>,
    ctx: Ctx,
    args: A,
    inode: Inode,
    from: number,
  ): Promise<R> => {
    const file = files.get(inode)
    if (file === undefined || from >= (file.size ??= sizeOf(inode))) return call(ctx, args)
    const syncing = (file.syncing ??= listed(inode, file))
    if (syncing === undefined) return call(ctx, args)
    return syncing.then(result => (result === 0 ? call(ctx, args) : (failure(-result) as R)))
  }

  return layer => {
    const inner = { ...self.child, ...layer } as Fops
    return {
      ...wrapFops<FopArgs['inodelk' | 'finodelk']>(
        inner,
        ['inodelk', 'finodelk'],
        call => (ctx, args) => {
          // The unlock counts too, because the next holder's request may be waiting already.
          if (isTransaction(ctx, args.domain))
            files.obtain(targetOf(args), unlisted).size = undefined
          return call(ctx, args)
        },
      ),
      ...wrapFops<FopArgs['writev' | 'discard' | 'zerofill']>(
        inner,
        ['writev', 'discard', 'zerofill'],
        call => (ctx, args) => change(call, ctx, args, args.fd.inode, args.offset),
      ),
      // A truncate zeroes the rest of the last block, unless no block remains.
      ...wrapFops<FopArgs['truncate' | 'ftruncate']>(
        inner,
        ['truncate', 'ftruncate'],
        call => (ctx, args) =>
          args.offset === 0
            ? call(ctx, args)
            : change(call, ctx, args, targetOf(args), args.offset),
      ),
      copy_file_range: (ctx, args) =>
        change(inner.copy_file_range, ctx, args, args.target.inode, args.targetOffset),
    }
  }
}

function unlisted(): LockedFile {
  return { size: undefined, isDurable: false, syncing: undefined }
}
