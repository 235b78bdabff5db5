/** Runs or refuses the changes of ordinary clients: finds the inodes that a fop affects. */

import { createHash } from 'node:crypto'
import {
  type Change,
  type Ctx,
  Dict,
  Errno,
  type Failure,
  failure,
  type Fd,
  type FopArgs,
  type Gfid,
  type Inode,
  INTERNAL_FOP,
  type Loc,
  MdataFlag,
  NULL_GFID,
  OpenFlag,
  type PlainFop,
  type Reply,
  ROOT_CTX,
  S_IFMT,
  S_IFREG,
  SetAttr,
  UNSEALED_KEY,
} from '@ashlar/core'
import type { ClientRecords } from '../../clients/client-records.ts'
import { type Files, isMissing, isReceiver, type WormFile } from './files.ts'
import { CREATOR_KEY, START_TIME_KEY, WORM_FILE_KEY, WORM_KEYS } from './format.ts'
import type { Run } from './healing.ts'
import type { Self } from './options.ts'
import { type Action, allows, allowsReceiver, isRetained, onlyChangelogs } from './rules.ts'

export const DATA: Action = { kind: 'data' }
export const RELINK: Action = { kind: 'relink' }
const REMOVE: Action = { kind: 'remove' }
const REFUSED = failure(Errno.EROFS)
const WRITE_BITS = 0o222
/** In the xdata of a link or mknod: replace an entry of mode 01000. */
const FORCE_REPLACE = 'force-replace'
export const FILE_TIMES = MdataFlag.ATIME | MdataFlag.MTIME

type Args = FopArgs[PlainFop]

export class Guard {
  readonly #self: Self
  readonly #files: Files
  readonly #clients: ClientRecords

  constructor(self: Self, files: Files, clients: ClientRecords) {
    this.#clients = clients
    this.#self = self
    this.#files = files
  }

  /** Every kind of change needs a case here, and every fop has a row in core's changes.ts. */
  async change(
    fop: PlainFop,
    ctx: Ctx,
    args: Args,
    change: Change,
    run: Run,
  ): Promise<Reply<PlainFop>> {
    switch (change.kind) {
      case 'data':
        return this.#write(ctx, args, change.inode, run)
      case 'attributes':
        return this.#setattr(ctx, args as FopArgs['setattr'], change.inode, run)
      case 'counters':
      case 'xattrs':
      case 'removed-xattrs': {
        if (change.kind === 'counters' && onlyChangelogs(change.dict)) return run(ctx, args)
        const file = await this.admit(ctx, change.inode, change, this.#isCreator(ctx, change.inode))
        return file?.ok === false ? file : run(keepingTimes(ctx, file), args)
      }
      case 'create':
        if (fop === 'create') return this.#create(ctx, args as FopArgs['create'])
        return fop === 'mknod' ? this.#mknod(ctx, args as FopArgs['mknod']) : run(ctx, args)
      case 'remove':
        // With flags, rmdir deletes a whole tree.
        if (fop === 'rmdir' && (args as FopArgs['rmdir']).xflags !== 0) return REFUSED
        return (await this.#refuseEntry(ctx, change.loc, REMOVE)) ?? run(ctx, args)
      case 'link':
        return (
          (await this.refuse(ctx, change.inode, RELINK)) ??
          (await this.#refuseReplacement(ctx, change.loc, args.xdata)) ??
          run(ctx, args)
        )
      case 'rename':
        return (
          (await this.#refuseEntry(ctx, change.oldloc, RELINK)) ??
          (await this.#refuseEntry(ctx, change.loc, RELINK)) ??
          run(ctx, args)
        )
    }
  }

  /** Returns the file if `action` is allowed, and undefined if the inode has no name. */
  admit(
    ctx: Ctx,
    inode: Inode,
    action: Action,
    creating = false,
  ): Promise<WormFile | Failure | undefined> {
    return this.#files.activity(inode).mutex.run(() => this.#decide(ctx, inode, action, creating))
  }

  /** The creator's fd keeps its right to write after a reconnect, a restart or a migration, until the commit. */
  async reopenCreated(ctx: Ctx, args: FopArgs['open']): Promise<Reply<'open'>> {
    const { inode } = args.loc
    const activity = this.#files.activity(inode)
    const opened = await activity.mutex.run(async () => {
      const file = await this.#files.read(inode)
      if (!file?.ok || file.state !== undefined || (args.flags & OpenFlag.TRUNC) !== 0)
        return undefined
      if (file.createdBy === undefined || this.#markOf(ctx)?.equals(file.createdBy) !== true)
        return undefined
      const reply = await this.#self.child.open(ctx, args)
      if (reply.ok) activity.creator = { fd: args.fd, client: ctx.client }
      return reply
    })
    return opened ?? (await this.refuse(ctx, inode, DATA)) ?? this.#self.child.open(ctx, args)
  }

  /** A hash, because every client can read the xattr. */
  #markOf({ client }: Ctx): Buffer | undefined {
    const token = this.#clients.tokenOf(client)
    return token === undefined
      ? undefined
      : createHash('sha256').update(token).digest().subarray(0, 16)
  }

  async refuse(ctx: Ctx, inode: Inode, action: Action): Promise<Failure | undefined> {
    const file = await this.admit(ctx, inode, action)
    return file?.ok === false ? file : undefined
  }

  async #decide(
    ctx: Ctx,
    inode: Inode,
    action: Action,
    creating: boolean,
  ): Promise<WormFile | Failure | undefined> {
    const file = await this.#files.evaluate(ctx, inode)
    if (!file?.ok || (isReceiver(ctx) && allowsReceiver(file, action))) return file
    return allows(this.#self.options, file, action, creating) ? file : REFUSED
  }

  async #refuseGfid(ctx: Ctx, gfid: Gfid, action: Action): Promise<Failure | undefined> {
    const { inodes } = this.#self
    const inode = inodes.ref(inodes.obtain(gfid))
    try {
      return await this.refuse(ctx, inode, action)
    } finally {
      inodes.unref(inode)
    }
  }

  /** The inode comes from the disk: a request names only the entry. */
  async #refuseEntry(ctx: Ctx, entry: Loc, action: Action): Promise<Failure | undefined> {
    const { child, inodes, options } = this.#self
    const { pargfid, name, parent, path } = entry
    const loc = { pargfid, name, parent, path, gfid: NULL_GFID, inode: inodes.create() }
    const found = await child.lookup(ROOT_CTX, { loc })
    if (!found.ok) return isMissing(found) ? undefined : found
    if (found.stat.gfid === NULL_GFID) return options.worm ? REFUSED : undefined
    return this.#refuseGfid(ctx, found.stat.gfid, action)
  }

  async #refuseReplacement(ctx: Ctx, loc: Loc, xdata?: Dict): Promise<Failure | undefined> {
    return xdata?.has(FORCE_REPLACE) === true ? this.#refuseEntry(ctx, loc, RELINK) : undefined
  }

  /** With `fd`: that fd created the file, or is an anonymous one of the same client. */
  #isCreator(ctx: Ctx, inode: Inode, fd?: Fd): boolean {
    const creator = this.#files.activities.get(inode)?.creator
    return creator?.client === ctx.client && (fd === undefined || fd.anonymous || fd === creator.fd)
  }

  async #write(ctx: Ctx, args: Args, inode: Inode, run: Run): Promise<Reply<PlainFop>> {
    const fd = 'fd' in args ? args.fd : 'targetOffset' in args ? args.target : undefined
    let managed = this.#self.options['worm-file-level']
    if (fd === undefined || !this.#isCreator(ctx, inode, fd)) {
      const file = await this.admit(ctx, inode, DATA)
      if (file?.ok === false) return file
      managed &&= file?.startTime !== undefined
    }
    const reply = await run(ctx, args)
    // An arbiter skips the write. With its old mtime it would commit a file that is still in use.
    if (managed && reply.ok && 'poststat' in reply && reply.poststat.size === 0) {
      const now = this.#files.timeOf(ctx)
      const stat = reply.poststat
      if (!stat.isEmpty && stat.mtime < now)
        await this.#files.setTime({ inode, stat }, 'mtime', now)
    }
    return reply
  }

  /** A chmod that removes all write bits commits the file; a new atime moves the end of retention. */
  #setattr(ctx: Ctx, args: FopArgs['setattr'], inode: Inode, run: Run): Promise<Reply<'setattr'>> {
    const files = this.#files
    const { valid, stat } = args
    const action: Action = { kind: 'attributes', valid, stat }
    return files.activity(inode).mutex.run(async () => {
      const before = await this.#decide(ctx, inode, action, this.#isCreator(ctx, inode))
      if (before?.ok === false) return before
      // The brick checks the caller's permission here, so the state changes only afterwards.
      const reply = (await run(keepingTimes(ctx, before), args)) as Reply<'setattr'>
      if (!reply.ok || before?.startTime === undefined || !this.#self.options['worm-file-level'])
        return reply
      let file: WormFile | Failure = { ...before, stat: reply.poststat }
      const moved = reply.poststat.atime - before.stat.atime
      if (before.state !== undefined && isRetained(before) && moved !== 0) {
        const period = Math.max(0, before.state.period + moved)
        file = await files.store(file, { ...before.state, period })
      }
      if (file.ok && (valid & SetAttr.MODE) !== 0 && (stat.mode & WRITE_BITS) === 0)
        file = await files.commit(ctx, file)
      return file.ok ? { ...reply, poststat: file.stat } : file
    })
  }

  /** Without O_EXCL a create opens an existing file, so that case is separated. */
  async #create(ctx: Ctx, args: FopArgs['create']): Promise<Reply<'create'>> {
    const { child, inodes } = this.#self
    const xdata = this.#stamped(ctx, args.xdata)
    const mark = this.#markOf(ctx)
    if (mark !== undefined) xdata.setBytes(CREATOR_KEY, mark)
    // storage/posix takes flags of 0 for O_RDWR | O_EXCL.
    const flags = args.flags === 0 ? 0 : args.flags | OpenFlag.EXCL
    const reply = await child.create(ctx, { ...args, flags, xdata })
    if (reply.ok) {
      const creator = { fd: args.fd, client: ctx.client }
      this.#files.activity(inodes.obtain(reply.stat.gfid)).creator = creator
    }
    if (reply.ok || reply.errno !== Errno.EEXIST || flags === args.flags) return reply
    return (await this.#refuseEntry(ctx, args.loc, DATA)) ?? child.create(ctx, { ...args, xdata })
  }

  async #mknod(ctx: Ctx, args: FopArgs['mknod']): Promise<Reply<'mknod'>> {
    const internal = args.xdata?.has(INTERNAL_FOP) === true
    // An internal mknod creates a linkto file, or a hard link if the gfid exists.
    const gfid = internal ? args.xdata?.getGfid('gfid-req') : undefined
    const refused =
      (gfid === undefined ? undefined : await this.#refuseGfid(ctx, gfid, RELINK)) ??
      (await this.#refuseReplacement(ctx, args.loc, args.xdata))
    if (refused !== undefined) return refused
    const type = args.mode & S_IFMT
    const xdata = this.#stamped(ctx, args.xdata, !internal && (type === S_IFREG || type === 0))
    return this.#self.child.mknod(ctx, { ...args, xdata })
  }

  /** The brick stores these keys together with the new file, so no crash leaves it unprotected. */
  #stamped(ctx: Ctx, given: Dict | undefined, manages = true): Dict {
    const xdata = given?.clone() ?? new Dict()
    for (const key of [...WORM_KEYS, UNSEALED_KEY]) xdata.delete(key)
    if (manages && isReceiver(ctx)) xdata.setString(UNSEALED_KEY, '1')
    if (!manages || !this.#self.options['worm-file-level']) return xdata
    return xdata
      .setString(START_TIME_KEY, String(this.#files.timeOf(ctx)))
      .setString(WORM_FILE_KEY, '1')
  }
}

/** Removes the request's implied update of atime and mtime if the file is committed. */
export function keepingTimes(ctx: Ctx, file: WormFile | undefined): Ctx {
  const { time } = ctx
  if (time === undefined || file?.state === undefined) return ctx
  return { ...ctx, time: { ...time, flags: time.flags & ~FILE_TIMES } }
}
