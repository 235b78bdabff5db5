/**
 * Entry operations. They hold the inode lock of each parent directory, not an entry lock, and count as
 * data changes of the parent. Facts: xlators/cluster/ec/src/ec-dir-write.c.
 */

import {
  type Ctx,
  type EntryReply,
  Errno,
  type Failure,
  failure,
  type FopArgs,
  type Gfid,
  type Loc,
  NULL_GFID,
  type Reply,
  S_IFDIR,
  S_IFMT,
  S_IFREG,
  type StatReply,
} from '@ashlar/core'
import type { Success } from './combine.ts'
import type { DisperseSet } from './disperse-set.ts'
import { withInitialState } from './format.ts'
import { Change, type InodeLock } from './inode-lock.ts'
import type { Inspector } from './inspect.ts'
import { type Call, EVERYTHING, type Transactions } from './transactions.ts'

export class EntryFops {
  readonly #set: DisperseSet
  readonly #transactions: Transactions
  readonly #inspector: Inspector

  constructor(set: DisperseSet, transactions: Transactions, inspector: Inspector) {
    this.#set = set
    this.#transactions = transactions
    this.#inspector = inspector
  }

  /** Creates a new file; `flags` must include O_EXCL. */
  create(ctx: Ctx, args: FopArgs['create']): Promise<Reply<'create'>> {
    const request = { ...args, xdata: withInitialState(args.xdata, this.#set.config) }
    return this.#make(ctx, args, child => child.create(ctx, request))
  }

  mknod(ctx: Ctx, args: FopArgs['mknod']): Promise<Reply<'mknod'>> {
    const type = args.mode & S_IFMT
    const regular = type === S_IFREG || type === 0
    const request = regular
      ? { ...args, xdata: withInitialState(args.xdata, this.#set.config) }
      : args
    return this.#make(ctx, args, child => child.mknod(ctx, request))
  }

  mkdir(ctx: Ctx, args: FopArgs['mkdir']): Promise<Reply<'mkdir'>> {
    const request = { ...args, xdata: withInitialState(args.xdata) }
    return this.#make(ctx, args, child => child.mkdir(ctx, request))
  }

  symlink(ctx: Ctx, args: FopArgs['symlink']): Promise<Reply<'symlink'>> {
    return this.#make(ctx, args, child => child.symlink(ctx, args))
  }

  async link(ctx: Ctx, args: FopArgs['link']): Promise<Reply<'link'>> {
    return this.#sized(ctx, await this.#run(ctx, [args.newloc], child => child.link(ctx, args)))
  }

  unlink(ctx: Ctx, args: FopArgs['unlink']): Promise<Reply<'unlink'>> {
    return this.#run(ctx, [args.loc], child => child.unlink(ctx, args))
  }

  rmdir(ctx: Ctx, args: FopArgs['rmdir']): Promise<Reply<'rmdir'>> {
    return this.#run(ctx, [args.loc], child => child.rmdir(ctx, args), args.loc)
  }

  async rename(ctx: Ctx, args: FopArgs['rename']): Promise<Reply<'rename'>> {
    const { oldloc, newloc } = args
    const reply = await this.#run(ctx, [oldloc, newloc], child => child.rename(ctx, args), newloc)
    return this.#sized(ctx, reply)
  }

  async #make(
    ctx: Ctx,
    { loc, xdata }: Pick<FopArgs['mkdir'], 'loc' | 'xdata'>,
    call: Call<EntryReply>,
  ): Promise<EntryReply | Failure> {
    // All bricks must assign the same gfid.
    if ((xdata?.getGfid('gfid-req') ?? NULL_GFID) === NULL_GFID) return failure(Errno.EINVAL)
    return this.#sized(ctx, await this.#run(ctx, [loc], call))
  }

  async #sized<R extends StatReply>(ctx: Ctx, reply: R | Failure): Promise<R | Failure> {
    return reply.ok ? { ...reply, stat: await this.#inspector.complete(ctx, reply.stat) } : reply
  }

  /**
   * A directory that is `removed` is locked too. A brick delays its removal while another client has
   * it locked, and that client could be waiting for the parent.
   */
  #run<R extends Success>(
    ctx: Ctx,
    entries: readonly Loc[],
    call: Call<R>,
    removed?: Loc,
  ): Promise<R | Failure> {
    const names = new Map<Gfid, string[]>()
    for (const { parent, pargfid, name } of entries) {
      const gfid = parent?.gfid ?? pargfid
      if (gfid === NULL_GFID) return Promise.resolve(failure(Errno.EINVAL))
      names.set(gfid, [...(names.get(gfid) ?? []), name])
    }
    const order = [...names.keys()]
    const victim = removed?.inode
    if (victim?.linked === true && victim.isDirectory && !names.has(victim.gfid))
      order.push(victim.gfid)
    order.sort().reverse()

    const next = (position: number, locks: readonly InodeLock[]): Promise<R | Failure> => {
      const gfid = order[position]
      if (gfid === undefined) return this.#transactions.apply(locks, call)
      const changed = names.get(gfid)
      return this.#set.withInode(gfid, S_IFDIR, async inode => {
        if (changed !== undefined) {
          const extent = { ...EVERYTHING, names: changed }
          return this.#transactions.run(ctx, inode, Change.DATA, extent, lock =>
            next(position + 1, [...locks, lock]),
          )
        }
        let entered = false
        const reply = await this.#transactions.run(ctx, inode, Change.NONE, EVERYTHING, () => {
          entered = true
          return next(position + 1, locks)
        })
        // The victim is deleted or damaged: the bricks decide about the entry.
        return entered ? reply : next(position + 1, locks)
      })
    }
    return next(0, [])
  }
}
