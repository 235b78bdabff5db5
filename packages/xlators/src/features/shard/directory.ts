/** InternalDirectory: `/.shard` or `/.shard/.remove_me`, which is created on first use. */

import {
  type Ctx,
  type Dict,
  entryLoc,
  Errno,
  type Failure,
  failure,
  type Gfid,
  type Inode,
  internalFop,
  isGone,
  type Loc,
} from '@ashlar/core'
import { isFailure } from './calls.ts'
import type { Self } from './options.ts'

const MODE = 0o755

export class InternalDirectory {
  readonly #self: Self
  readonly #name: string
  readonly #gfid: Gfid
  readonly #parent: InternalDirectory | undefined
  #inode: Inode | undefined
  #creating: Promise<Inode | Failure> | undefined

  constructor(self: Self, name: string, gfid: Gfid, parent?: InternalDirectory) {
    this.#self = self
    this.#name = name
    this.#gfid = gfid
    this.#parent = parent
  }

  /** Returns undefined if the directory does not exist. Absence is never cached. */
  async find(ctx: Ctx): Promise<Inode | Failure | undefined> {
    if (this.#inode !== undefined) return this.#inode
    const parent = await (this.#parent?.find(ctx) ?? this.#self.inodes.root)
    if (parent === undefined || isFailure(parent)) return parent
    const loc = this.#loc(parent)
    const reply = await this.#self.child.lookup(ctx, { loc })
    if (!reply.ok) return reply.errno === Errno.ENOENT ? undefined : reply
    // Distribute needs the name, to create the directory on a subvolume that lacks it.
    const { inodes } = this.#self
    if (reply.stat.gfid === this.#gfid)
      return (this.#inode ??= inodes.ref(inodes.link(loc.inode, reply.stat, parent, this.#name)))
    this.#self.env.log.error('sharding needs a name that another file has', { path: loc.path })
    return failure(Errno.EIO)
  }

  /**
   * Repeats `work` if a power failure has undone the directory's creation. A lookup makes distribute create it on a
   * subvolume that has lost it. If all have, it is forgotten.
   */
  async repairing<R extends object | undefined>(
    ctx: Ctx,
    work: () => Promise<R | Failure>,
  ): Promise<R | Failure> {
    const result = await work()
    const isStale = isFailure(result) && result.errno === Errno.ESTALE
    return isStale && (await this.#repair(ctx)) ? work() : result
  }

  async #repair(ctx: Ctx): Promise<boolean> {
    const { child, inodes } = this.#self
    if (this.#parent !== undefined && !(await this.#parent.#repair(ctx))) return false
    const [dentry] = this.#inode?.dentries ?? []
    if (dentry === undefined) return true
    const reply = await child.lookup(ctx, {
      loc: entryLoc(dentry.parent, this.#name, dentry.inode),
    })
    if (reply.ok || !isGone(reply)) return reply.ok
    if (this.#inode === undefined) return true
    inodes.unref(this.#inode)
    this.#inode = undefined
    return true
  }

  async obtain(ctx: Ctx): Promise<Inode | Failure> {
    const found = await this.find(ctx)
    if (found !== undefined) return found
    this.#creating ??= this.#create(ctx).finally(() => {
      this.#creating = undefined
    })
    return this.#creating
  }

  async #create(ctx: Ctx): Promise<Inode | Failure> {
    const parent = await (this.#parent?.obtain(ctx) ?? this.#self.inodes.root)
    if (isFailure(parent)) return parent
    const xdata: Dict = internalFop().setGfid('gfid-req', this.#gfid)
    const loc = this.#loc(parent)
    const reply = await this.#self.child.mkdir(ctx, { loc, mode: MODE, umask: 0, xdata })
    if (!reply.ok && reply.errno !== Errno.EEXIST) return reply
    return (await this.find(ctx)) ?? failure(Errno.EIO)
  }

  #loc(parent: Inode): Loc {
    return entryLoc(parent, this.#name, this.#self.inodes.create())
  }
}
