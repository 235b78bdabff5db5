/**
 * cluster/disperse: erasure-codes each file over the bricks of a set, in GlusterFS's format and
 * with its locks. docs/dispersed-volumes.md describes the guarantees.
 */

import {
  type Capabilities,
  type Ctx,
  defineXlator,
  delay,
  EMPTY_IATT,
  Errno,
  type Fd,
  type FopArgs,
  type Fops,
  fullestDeemed,
  type GraphEvent,
  type Inode,
  inodeLoc,
  layered,
  LISTED_CONTENT,
  LOCK_INFO,
  NAMES_LEASE,
  NULL_GFID,
  OpenFlag,
  RENAME_GFID,
  RENAME_NOREPLACE_KEY,
  type Reply,
  RESERVED_RANGES,
  RMDIR_GFID,
  S_IFREG,
  type Statfs,
  type Subvolume,
  UNLINK_GFID,
  type Xlator,
} from '@ashlar/core'
import { LOOKUP_CONTENT } from '@ashlar/formats'
import { confiningExtensions } from '../../confine-extensions.ts'
import { confirmingLinktos } from '../shared/listed-linktos.ts'
import { guardingWrites } from '../shared/posix-locks/guarded-writes.ts'
import { Admission } from '../shared/catch-up/admission.ts'
import { Failover } from '../shared/failover/index.ts'
import { waitingForAbsentBricks } from '../shared/failover/waiting-fops.ts'
import type { HealingXlator } from '../shared/heal/healer.ts'
import * as forward from '../shared/lock-forwarding.ts'
import { Reopener } from '../shared/reopener.ts'
import { failuresIn, openReply, worstOf } from '../shared/replies.ts'
import { SetLocks } from '../shared/set-locks.ts'
import { vote } from './combine.ts'
import { DataFops } from './data.ts'
import { DisperseSet, type Self } from './disperse-set.ts'
import { EntryFops } from './entries.ts'
import { failoverRules } from './failover-rules.ts'
import { catchUpRules } from './heal/catch-up.ts'
import { DisperseHealer } from './heal/index.ts'
import { namelessRules } from './heal/inode.ts'
import { Inspector } from './inspect.ts'
import { Listings } from './listing.ts'
import { MetadataFops } from './metadata.ts'
import { disperseOptions } from './options.ts'
import { Transactions } from './transactions.ts'
import { verifyWrites } from './undo/verify-writes.ts'

/** How long stopping waits for the release of locks. */
const STOP_MS = 3000
/** The client computes the offset of an append, and truncates under the lock. */
const CLIENT_FLAGS = OpenFlag.APPEND | OpenFlag.TRUNC
/** Conditions on an entry's name and gfid: under the parent's lock all good bricks decide alike. */
const ENTRY_CONDITIONS = [RENAME_NOREPLACE_KEY, RENAME_GFID, RMDIR_GFID, UNLINK_GFID]

class Disperse implements HealingXlator {
  readonly healer: DisperseHealer
  /** This translator with its layers, which may delay or repeat any of the fops below. */
  readonly top: Xlator
  readonly #set: DisperseSet
  readonly #admission: Admission
  readonly #failover: Failover
  readonly #transactions: Transactions
  readonly #inspector: Inspector
  readonly #data: DataFops
  readonly #entries: EntryFops
  readonly #metadata: MetadataFops
  readonly #listings: Listings
  readonly #locks: SetLocks

  readonly #reopener: Reopener
  constructor(self: Self) {
    const set = new DisperseSet(self)
    const transactions = new Transactions(set)
    this.#set = set
    this.#transactions = transactions
    set.unsynced.abandoned.verifier = (gfid, lock) => verifyWrites(set, transactions, gfid, lock)
    this.#inspector = new Inspector(set, transactions)
    this.#data = new DataFops(set, transactions)
    this.#entries = new EntryFops(set, transactions, this.#inspector)
    this.#metadata = new MetadataFops(set, transactions)
    this.#listings = new Listings(set, transactions, this.#inspector)
    this.#locks = new SetLocks(set)
    this.#reopener = new Reopener(set, namelessRules(set))
    this.#admission = new Admission(set, catchUpRules(set), {
      up: child => this.#brickUp(child),
      down: child => this.#brickDown(child),
    })
    this.#failover = new Failover(set, failoverRules(set))
    this.healer = new DisperseHealer(set, this.#admission)
    this.top = layered<Xlator>(
      this,
      this.#reopener.layer,
      guardingWrites,
      confirmingLinktos,
      waitingForAbsentBricks(set, this.#failover),
      confiningExtensions([
        ...ENTRY_CONDITIONS,
        NAMES_LEASE,
        RESERVED_RANGES,
        LOOKUP_CONTENT,
        LISTED_CONTENT,
      ]),
    )
  }

  start(): void {
    this.healer.daemon?.start()
  }

  async stop(): Promise<void> {
    this.#admission.stop()
    this.#failover.stop()
    this.#locks.stop()
    this.healer.daemon?.stop()
    await Promise.race([this.#transactions.drain(), delay(this.#set.env.clock, STOP_MS)])
    this.#set.unsynced.stop()
  }

  reconfigure(): void {
    this.#failover.absences.reconfigure()
    this.healer.daemon?.reconfigure()
  }

  lookup: Fops['lookup'] = (ctx, args) => this.#inspector.lookup(ctx, args)
  stat: Fops['stat'] = (ctx, args) => this.#inspector.stat(ctx, args)
  fstat: Fops['fstat'] = (ctx, args) => this.#inspector.fstat(ctx, args)

  readv: Fops['readv'] = (ctx, args) => this.#data.readv(ctx, args)
  writev: Fops['writev'] = (ctx, args) => this.#data.writev(ctx, args)
  truncate: Fops['truncate'] = (ctx, args) => this.#data.truncate(ctx, args)
  ftruncate: Fops['ftruncate'] = (ctx, args) => this.#data.ftruncate(ctx, args)
  fallocate: Fops['fallocate'] = (ctx, args) => this.#data.fallocate(ctx, args)
  discard: Fops['discard'] = (ctx, args) => this.#data.clear('discard', ctx, args)
  zerofill: Fops['zerofill'] = (ctx, args) => this.#data.clear('zerofill', ctx, args)
  seek: Fops['seek'] = (ctx, args) => this.#data.seek(ctx, args)
  fsync: Fops['fsync'] = (ctx, args) =>
    this.#set.unsynced.fsync(args.fd, () => this.#data.fsync(ctx, args))
  fsyncdir: Fops['fsyncdir'] = (ctx, args) =>
    this.#set.unsynced.fsyncdir(args, () => this.#data.fsyncdir(ctx, args))

  mknod: Fops['mknod'] = (ctx, args) => this.#entries.mknod(ctx, args)
  mkdir: Fops['mkdir'] = (ctx, args) => this.#entries.mkdir(ctx, args)
  symlink: Fops['symlink'] = (ctx, args) => this.#entries.symlink(ctx, args)
  link: Fops['link'] = (ctx, args) => this.#entries.link(ctx, args)
  unlink: Fops['unlink'] = (ctx, args) => this.#entries.unlink(ctx, args)
  rmdir: Fops['rmdir'] = (ctx, args) => this.#entries.rmdir(ctx, args)
  rename: Fops['rename'] = (ctx, args) => this.#entries.rename(ctx, args)

  opendir: Fops['opendir'] = (ctx, args) => this.#listings.opendir(ctx, args)
  readdir: Fops['readdir'] = (ctx, args) => this.#listings.readdir(ctx, args)
  readdirp: Fops['readdirp'] = (ctx, args) => this.#listings.readdirp(ctx, args)

  access: Fops['access'] = (ctx, args) =>
    this.#metadata.query('access', ctx, args.loc.inode, child => child.access(ctx, args))
  readlink: Fops['readlink'] = (ctx, args) =>
    this.#transactions.fromOne('readlink', args.loc.inode.gfid, this.#set.up, child =>
      child.readlink(ctx, args),
    )
  getxattr: Fops['getxattr'] = (ctx, args) =>
    this.#transactions.at(args.loc, inode =>
      this.#metadata.getxattr(ctx, inode, args.name, child => child.getxattr(ctx, args)),
    )
  fgetxattr: Fops['fgetxattr'] = (ctx, args) =>
    args.name === LOCK_INFO
      ? this.#locks.surrender(ctx, args)
      : this.#metadata.getxattr(ctx, args.fd.inode, args.name, child => child.fgetxattr(ctx, args))

  setattr: Fops['setattr'] = (ctx, args) =>
    this.#transactions.at(args.loc, inode =>
      this.#metadata.setattr(ctx, inode, (child, guarded) => child.setattr(guarded, args)),
    )
  fsetattr: Fops['fsetattr'] = (ctx, args) =>
    this.#metadata.setattr(ctx, args.fd.inode, (child, guarded) => child.fsetattr(guarded, args))
  setxattr: Fops['setxattr'] = (ctx, args) =>
    this.#transactions.at(args.loc, inode =>
      this.#metadata.changeXattrs(
        ctx,
        inode,
        args.dict.keys(),
        (child, guarded) => child.setxattr(guarded, args),
        args.xdata,
      ),
    )
  removexattr: Fops['removexattr'] = (ctx, args) =>
    this.#transactions.at(args.loc, inode =>
      this.#metadata.changeXattrs(ctx, inode, removed(args), (child, guarded) =>
        child.removexattr(guarded, args),
      ),
    )
  fremovexattr: Fops['fremovexattr'] = (ctx, args) =>
    this.#metadata.changeXattrs(ctx, args.fd.inode, removed(args), (child, guarded) =>
      child.fremovexattr(guarded, args),
    )
  xattrop: Fops['xattrop'] = (ctx, args) =>
    this.#transactions.at(args.loc, inode =>
      this.#metadata.changeXattrs(ctx, inode, args.dict.keys(), (child, guarded) =>
        child.xattrop(guarded, args),
      ),
    )
  fxattrop: Fops['fxattrop'] = (ctx, args) =>
    this.#metadata.changeXattrs(ctx, args.fd.inode, args.dict.keys(), (child, guarded) =>
      child.fxattrop(guarded, args),
    )

  inodelk: Fops['inodelk'] = (ctx, args) => forward.inodelk(this.#set, ctx, args)
  finodelk: Fops['finodelk'] = (ctx, args) => forward.finodelk(this.#set, ctx, args)
  entrylk: Fops['entrylk'] = (ctx, args) => forward.entrylk(this.#set, ctx, args)
  fentrylk: Fops['fentrylk'] = (ctx, args) => forward.fentrylk(this.#set, ctx, args)

  lk: Fops['lk'] = (ctx, args) => this.#locks.lk(ctx, args)
  flush: Fops['flush'] = (ctx, args) => this.#locks.flush(ctx, args)

  release(fd: Fd): void {
    this.#locks.release(fd)
  }

  fsetxattr(ctx: Ctx, args: FopArgs['fsetxattr']): Promise<Reply<'fsetxattr'>> {
    const { fd, dict } = args
    if (!dict.has(LOCK_INFO))
      return this.#metadata.changeXattrs(
        ctx,
        fd.inode,
        dict.keys(),
        (each, guarded) => each.fsetxattr(guarded, args),
        args.xdata,
      )
    return this.#locks.claim(ctx, args)
  }

  async open(ctx: Ctx, args: FopArgs['open']): Promise<Reply<'open'>> {
    const set = this.#set
    const request = { ...args, flags: args.flags & ~CLIENT_FLAGS }
    const replies = await set.onAll(set.up, child => child.open(ctx, request))
    const { reply, agreeing } = vote(set, replies, set.all)
    if (!reply.ok) return reply
    if ((args.flags & OpenFlag.TRUNC) !== 0) {
      const cut = await this.#data.truncate(ctx, { loc: args.loc, offset: 0 })
      if (!cut.ok) return cut
    }
    return openReply(replies, agreeing)
  }

  /** Bricks only create: opening an existing file there would bypass its size and lock. */
  async create(ctx: Ctx, args: FopArgs['create']): Promise<Reply<'create'>> {
    const set = this.#set
    const { loc, fd } = args
    const flags = args.flags === 0 ? OpenFlag.RDWR | OpenFlag.EXCL : args.flags
    const exclusive = (flags & ~CLIENT_FLAGS) | OpenFlag.CREAT | OpenFlag.EXCL
    const made = await this.#entries.create(ctx, { ...args, flags: exclusive })
    if (made.ok || made.errno !== Errno.EEXIST || (flags & OpenFlag.EXCL) !== 0) return made
    const fresh = { ...loc, gfid: NULL_GFID, inode: set.self.inodes.create() }
    const found = await this.#inspector.lookup(ctx, { loc: fresh })
    if (!found.ok || !found.stat.isRegular) return made
    const { stat, postparent } = found
    const opened = await set.withInode(stat.gfid, S_IFREG, (inode: Inode) =>
      (this.top as Fops).open(ctx, { loc: inodeLoc(inode), fd, flags: flags & ~OpenFlag.CREAT }),
    )
    if (!opened.ok) return opened
    const current = (flags & OpenFlag.TRUNC) === 0 ? stat : set.fileStat(stat, 0)
    return { ok: true, stat: current, preparent: postparent, postparent: postparent.clone() }
  }

  /** The fullest brick limits the set. */
  async statfs(ctx: Ctx, args: FopArgs['statfs']): Promise<Reply<'statfs'>> {
    const set = this.#set
    const replies = await set.onAll(set.up, child => child.statfs(ctx, args))
    const deemed = fullestDeemed(replies)
    if (deemed !== undefined) return deemed
    const { reply } = vote(set, replies, set.all)
    if (!reply.ok) return reply
    const all = replies.flatMap(each => (each?.ok === true ? [each.statfs] : []))
    const least = (of: (statfs: Statfs) => number): number => Math.min(...all.map(of))
    const blocks = (key: 'blocks' | 'bfree' | 'bavail'): number =>
      Math.floor(least(each => each[key] * (each.frsize / reply.statfs.frsize))) * set.dataCount
    const statfs = {
      ...reply.statfs,
      blocks: blocks('blocks'),
      bfree: blocks('bfree'),
      bavail: blocks('bavail'),
      files: least(each => each.files),
      ffree: least(each => each.ffree),
      favail: least(each => each.favail),
    }
    return { ...reply, statfs }
  }

  /** Sent to bricks that are down too: protocol/client repeats a registration when it connects. */
  async ipc(ctx: Ctx, args: FopArgs['ipc']): Promise<Reply<'ipc'>> {
    const replies = await this.#set.onAll(this.#set.all, child => child.ipc(ctx, args))
    return replies.find(reply => reply?.ok === true) ?? worstOf(failuresIn(replies))
  }

  capabilities(): Capabilities {
    return this.#set.capabilities()
  }

  hasQuorum(): boolean {
    return this.#set.hasQuorum(this.#set.up)
  }

  notify(event: GraphEvent, from: Subvolume): void {
    const set = this.#set
    switch (event.kind) {
      case 'child-up':
        this.#admission.connected(from, event.behind === true)
        return this.#locks.bricksChanged()
      case 'child-down':
        this.#admission.disconnected(from)
        return this.#locks.bricksChanged()
      case 'inodelk-contention':
        if (event.domain === set.name) return this.#transactions.contended(event.gfid)
        return set.self.notify(event)
      case 'cache-invalidation':
        // A brick reports the size of its fragment, which caches must not take for the file's.
        if (!event.change.stat.isRegular) return set.self.notify(event)
        return set.self.notify({ ...event, change: { ...event.change, stat: EMPTY_IATT } })
      default:
        return set.self.notify(event)
    }
  }

  dump(): Readonly<Record<string, unknown>> {
    const set = this.#set
    const up = set.children.map((_, i) => Number(set.isUp(i)))
    return {
      // GlusterFS's keys. The last digit of the mask is the first child.
      nodes: up.length,
      childs_up: up.filter(Boolean).length,
      childs_up_mask: up.toReversed().join(''),
      'read-policy': set.options['read-policy'],
      'quorum-count': set.options['quorum-count'],
      subvolumes: set.children.map((child, i) => `${child.name} ${set.isUp(i) ? 'up' : 'down'}`),
      redundancy: set.redundancy,
      hasQuorum: set.hasQuorum(set.up),
      heldLocks: this.#transactions.heldCount,
      sweeping: this.healer.daemon?.working === true,
    }
  }

  #brickUp(from: Subvolume): void {
    const set = this.#set
    const served = set.hasQuorum(set.up)
    set.gained(from.index)
    this.#reopener.brickUp()
    this.#transactions.connected()
    this.healer.daemon?.brickUp()
    this.#report(from, served, undefined)
    this.#failover.absences.brickUp(from.index)
  }

  #brickDown(from: Subvolume): void {
    const set = this.#set
    this.#failover.brickDown(from.index)
    const served = set.hasQuorum(set.up)
    set.lost(from.index)
    this.#reopener.brickDown()
    this.#transactions.disconnected()
    this.#report(from, served, 'some-descendent-down')
  }

  #report(from: Subvolume, served: boolean, otherwise: 'some-descendent-down' | undefined): void {
    const set = this.#set
    const serves = set.hasQuorum(set.up)
    if (serves && !served) set.env.log.info('quorum is met')
    if (served && !serves) set.env.log.warning('quorum is not met')
    const changed = serves ? 'child-up' : 'child-down'
    set.report(from, serves, serves === served ? otherwise : changed)
  }
}

/** An empty name removes the xattrs that xdata lists. */
function removed({
  name,
  xdata,
}: Pick<FopArgs['removexattr'], 'name' | 'xdata'>): Iterable<string> {
  return name === '' ? (xdata?.keys() ?? []) : [name]
}

export const disperse = defineXlator({
  type: 'cluster/disperse',
  options: disperseOptions,
  isSet: true,
  // For copy_file_range, callers fall back to reads and writes. A checksum of a fragment means
  // nothing.
  declines: ['copy_file_range', 'rchecksum', 'lease', 'getactivelk', 'setactivelk'],
  create: self => new Disperse(self).top,
})
