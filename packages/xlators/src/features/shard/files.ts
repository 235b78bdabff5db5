/** Files: finds the `ShardedFile` of an inode, and rewrites the attributes in replies. */

import {
  type ContextKey,
  type Dict,
  EMPTY_IATT,
  Errno,
  type Failure,
  failure,
  type Gfid,
  type Iatt,
  type Inode,
  S_IFREG,
} from '@ashlar/core'
import { decodeShardXattrs, SHARD_BLOCK_SIZE_KEY, SHARD_FILE_SIZE_KEY } from '@ashlar/formats'
import { fenceXdata, ReadFence } from '../../cluster/shared/read-fence.ts'
import { isFailure } from './calls.ts'
import type { Self } from './options.ts'
import {
  type Caller,
  type FileDeps,
  ShardedFile,
  statBase,
  Tickets,
  wholeFile,
} from './sharded-file.ts'

export class Files implements FileDeps {
  readonly self: Self
  readonly tickets: Tickets
  readonly unsettled = new Set<ShardedFile>()
  expiryTicket = 0
  /** Null for a file that was created before sharding was switched on. */
  readonly #key: ContextKey<ShardedFile | null>

  constructor(self: Self) {
    this.self = self
    this.tickets = new Tickets(self.env.clock)
    this.#key = self.contextKey()
  }

  /** Undefined unless the inode is known to be sharded. */
  cached(inode: Inode | undefined): ShardedFile | undefined {
    return inode === undefined ? undefined : (this.#key.get(inode) ?? undefined)
  }

  byGfid(gfid: Gfid): ShardedFile | undefined {
    return this.cached(this.self.inodes.find(gfid))
  }

  /** True if the inode is known not to be sharded. */
  isPlain(inode: Inode): boolean {
    return (inode.type !== 0 && inode.type !== S_IFREG) || this.#key.get(inode) === null
  }

  /** Returns undefined for an inode that is not sharded. Reads expired attributes again. */
  async resolve(caller: Caller, inode: Inode): Promise<ShardedFile | Failure | undefined> {
    if (this.isPlain(inode)) return undefined
    if (this.cached(inode)?.isExpired === false) return this.cached(inode)
    const ticket = this.tickets.next()
    // A replica that a heal has just created lacks the xattrs, so only a fenced reply shows that a file is plain.
    const fence = this.cached(inode) === undefined ? fenceXdata(ReadFence.OWN_READS) : undefined
    const reply = await statBase(this.self, caller, inode, fence)
    if (!reply.ok) return reply
    const stat = this.learn(ticket, inode, reply.stat, reply.xdata)
    if (isFailure(stat)) return stat
    if (this.cached(inode) === undefined) this.#key.set(inode, null)
    return this.cached(inode)
  }

  /**
   * Takes the reply to a request for both xattrs, and returns the attributes of the whole file.
   * Removes the xattrs from `dict`. `inode` is the one of the request, if there is one.
   */
  learn(
    ticket: number,
    inode: Inode | undefined,
    stat: Iatt,
    dict: Dict | undefined,
  ): Iatt | Failure {
    if (!stat.isRegular) return stat
    const xattrs = decodeShardXattrs(dict)
    const marked = dict?.delete(SHARD_BLOCK_SIZE_KEY) === true
    dict?.delete(SHARD_FILE_SIZE_KEY)
    const own = inode?.linked === false || inode?.gfid === stat.gfid ? inode : undefined
    const holder = this.self.inodes.find(stat.gfid) ?? own
    let file = this.cached(holder)
    if (xattrs === undefined) {
      if (!marked && file === undefined) return stat
      this.self.env.log.error('the xattrs of a sharded file are missing or malformed', {
        path: holder?.path() ?? '',
      })
      return failure(Errno.EIO)
    }
    if (holder === undefined) return wholeFile(stat, xattrs)
    file ??= new ShardedFile(this, holder, xattrs)
    this.#key.set(holder, file)
    file.learn(ticket, stat, xattrs)
    return file.attributes(stat)
  }

  /** For a reply that cannot carry xattrs: reads the size. Returns empty attributes if that fails. */
  async complete(caller: Caller, inode: Inode, stat: Iatt): Promise<Iatt> {
    if (!stat.isRegular || this.isPlain(inode)) return stat
    if (stat.gfid !== inode.gfid) return EMPTY_IATT
    this.cached(inode)?.expire()
    const file = await this.resolve(caller, inode)
    return isFailure(file) ? EMPTY_IATT : (file?.attributes(stat) ?? stat)
  }
}
