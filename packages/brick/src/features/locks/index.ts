/**
 * features/locks: a brick's locks on byte ranges and directory entries.
 *
 *   inodelk, entrylk   internal locks of client translators, in domains
 *   lk                 POSIX locks of applications: fcntl and flock
 *
 * A client's internal locks are released when it disconnects, and its applications' with its fds. Facts:
 * xlators/features/locks/src.
 */

import {
  ChangeRecord,
  type Ctx,
  defineOptions,
  defineXlator,
  Dict,
  EntrylkCommand,
  Errno,
  type Failure,
  failure,
  type Fd,
  type Fop,
  type FopArgs,
  type FopName,
  type Gfid,
  gfidText,
  type Inode,
  isExclusive,
  isOther,
  layered,
  type Loc,
  LOCK_INFO,
  LOCK_OPTIONAL,
  LockCommand,
  LockType,
  NULL_GFID,
  ONLY_GRANTED,
  renameOnly,
  type Reply,
  RMDIR_GFID,
  ROOT_CTX,
  type Subvolume,
  wrapFops,
  type Xlator,
  type XlatorSelf,
} from '@ashlar/core'
import { canonicalDomain, LOCK_TRANSFER_DOMAIN, METADATA_START, UNLOCKED_MS } from '@ashlar/formats'
import type { ClientRecords } from '../../clients/client-records.ts'
import { BrickServices, type Gate, type LockedNames } from '../../services.ts'
import { clearLocks, parseClearLocks } from './clear-locks.ts'
import { ClientLocks } from './client-locks.ts'
import { addCounts, requestsCounts, withoutCounts } from './counts.ts'
import { Drain } from './drain.ts'
import { dumpLocks } from './dump.ts'
import { checkingLockOwners } from './guarded-fops.ts'
import { lockHolders } from './holders.ts'
import { InodeLocks, ordersRemovals } from './inode-locks.ts'
import { parseLockInfo, printLockInfo } from './lock-info.ts'
import { type Grant, MovingLocks } from './moving-locks.ts'
import { describe, normalise, PosixRequests } from './posix-requests.ts'
import { METADATA_SUFFIX, RANGE_END, type RangeLock } from './range-locks.ts'
import { type DomainHolder, type Holder, holderOf, type Outcome, ownerOf } from './waiting.ts'

/** The largest value of `UNLOCKED_MS`. A request that takes longer is not worth judging. */
const UNLOCKED_MS_MAX = 60_000

const options = defineOptions({
  'notify-contention': {
    kind: 'bool',
    default: 'yes',
    since: 40000,
    doc: 'Notify the holder of a lock when another client waits for it.',
  },
  'notify-contention-delay': {
    kind: 'int',
    default: '5',
    min: 0,
    max: 60,
    since: 40000,
    doc: 'Seconds between contention notifications for one inode.',
  },
  trace: { kind: 'bool', default: 'off', doc: 'Log every lock.' },
})

type Self = XlatorSelf<typeof options>
type Finished = { ok: true } | Failure

interface Removal<A> {
  /** The entry that the fop removes. */
  readonly removed: Loc
  /** The entry whose lock counts the reply has. */
  readonly counted: Loc
  /**
   * Called if `removed` is a locked directory. If the fop cannot remove it, returns the error, or
   * arguments with which the fop fails even if other entries change meanwhile.
   */
  readonly sparing: (directory: Gfid) => Promise<Failure | A | undefined>
}

/** Limit on the combined length of a domain and an entry name, which are stored with the lock. */
const NAMES_LENGTH_MAX = 2048
/** Most domains of one kind on one inode. Each change scans them all; clients use only a few. */
const DOMAINS_MAX = 256

/** Fops whose xdata may request lock counts. */
const COUNTING = [
  'lookup',
  'stat',
  'fstat',
  'readv',
  'writev',
  'fsync',
  'xattrop',
  'fxattrop',
  'setattr',
  'fsetattr',
  'truncate',
  'ftruncate',
] as const

class Locks implements Xlator {
  readonly #self: Self
  readonly #child: Subvolume
  readonly #key
  /**
   * This brick's key in lockinfo. It is unique in the volume, and new at each start, since fd
   * numbers restart.
   */
  readonly #brick: string
  readonly #clients = new ClientLocks()
  /** Inodes with locks, to clean up when a client disconnects. */
  readonly #locked = new Set<InodeLocks>()
  /**
   * Inodes with inodelks, and the one client that holds them all; undefined if there are several.
   */
  readonly #rangeLocked = new Set<InodeLocks>()
  #onlyClient: string | undefined
  /** When each lock's holder was last notified of contention. A reacquired lock starts afresh. */
  readonly #notified = new WeakMap<Holder, number>()
  /** When each inode has lost its last inodelk. */
  readonly #unlocks: ChangeRecord
  readonly #drain: Drain
  readonly #moving: MovingLocks
  readonly #gate: Gate | undefined
  readonly #records: ClientRecords
  readonly #posix: PosixRequests
  /** Undefined for a snapshot. */
  readonly #names: LockedNames | undefined

  constructor(self: Self, services: BrickServices) {
    const { hooks, clients } = services
    this.#records = clients
    this.#self = self
    this.#child = self.child
    this.#key = self.contextKey<InodeLocks>()
    this.#unlocks = new ChangeRecord(self.env, 'recentUnlocks', UNLOCKED_MS_MAX)
    this.#unlocks.addAll(self.env.clock.monotonic())
    const run = gfidText(self.env.random.uuid())
    this.#brick = `${self.graph.process.volfileId}:${self.name}:${run}`
    this.#drain = new Drain({
      clock: self.env.clock,
      locked: this.#rangeLocked,
      locksOf: gfid => {
        const inode = self.inodes.find(gfid)
        return inode && this.#key.get(inode)
      },
      recall: (inode, lock) => self.notify(contentionEvent(inode, lock, undefined)),
    })
    this.#gate = services.storage?.gate
    this.#moving = new MovingLocks({
      env: self.env,
      gate: this.#gate,
      locked: this.#locked,
      recall: (inode, lock, name) => self.notify(contentionEvent(inode, lock, name)),
    })
    const lockedFiles = (): Inode[] =>
      [...this.#locked].filter(({ posix }) => posix.granted.length > 0).map(({ inode }) => inode)
    this.#names = services.lockedNames(self, lockedFiles)
    this.#posix = new PosixRequests({
      names: this.#names,
      records: clients,
      clients: this.#clients,
      obtain: inode => this.#obtain(inode),
      settle: locks => this.#settle(locks),
      isForwarding: () => this.#gate?.isForwarding === true,
      requestTransfer: (inode, client) =>
        self.notify(contentionEvent(inode, { client, domain: LOCK_TRANSFER_DOMAIN }, undefined)),
    })
    hooks.provide('features/locks', {
      drain: this.#drain,
      holders: () => lockHolders(this.#locked),
      hasPosixLocks: () => [...this.#locked].some(({ posix }) => posix.granted.length > 0),
      recallInternalLocks: () => this.#moving.recall(),
    })
  }

  inodelk(ctx: Ctx, args: FopArgs['inodelk']): Promise<Reply<'inodelk'>> {
    return this.#rangeLock('inodelk', ctx, args.loc.inode, args)
  }

  finodelk(ctx: Ctx, args: FopArgs['finodelk']): Promise<Reply<'finodelk'>> {
    return this.#rangeLock('finodelk', ctx, args.fd.inode, args)
  }

  async #rangeLock(
    fop: 'inodelk' | 'finodelk',
    ctx: Ctx,
    inode: Inode,
    args: FopArgs[typeof fop],
  ): Promise<Reply<'inodelk'>> {
    const { flock } = args
    if (ctx.lkOwner === '' || flock.start < 0n || flock.len < 0n) return failure(Errno.EINVAL)
    if (args.command !== LockCommand.SETLK && args.command !== LockCommand.SETLKW)
      return failure(Errno.EOPNOTSUPP)
    const metadata = flock.start === METADATA_START && flock.len === 0n
    const domain = canonicalDomain(args.domain) + (metadata ? METADATA_SUFFIX : '')
    const { owner, client, lkOwner, pid } = holderOf(ctx)
    const lock: RangeLock = {
      start: flock.start,
      end: flock.len === 0n ? RANGE_END : flock.start + flock.len - 1n,
      write: flock.type === LockType.WRLCK,
      blocksRemovals: ordersRemovals(ctx),
      domain: args.domain,
      owner,
      client,
      lkOwner,
      pid,
    }
    const unlocks = flock.type === LockType.UNLCK
    if (this.#drain.parking && args.xdata?.has(LOCK_OPTIONAL) === true) return failure(Errno.EAGAIN)
    const parked = this.#drain.watching && !unlocks ? this.#drain.admit(domain, lock) : undefined
    if (parked !== undefined && !(await parked)) return failure(Errno.EAGAIN)
    const locks = this.#obtain(inode)
    const refusal = this.#refusal(ctx, unlocks, locks.ranges, domain, args.domain)
    if (refusal !== undefined) return refusal
    if (this.#rangeLocked.size === 0) this.#onlyClient = ctx.client
    else if (this.#onlyClient !== ctx.client) this.#onlyClient = undefined
    const outcome = unlocks
      ? locks.range(domain).release(lock)
      : locks
          .range(domain)
          .acquire(lock, args.command === LockCommand.SETLKW, holder =>
            this.#contend(inode, holder, undefined),
          )
    return this.#finish(locks, outcome, unlocks ? undefined : { fop, ctx, args, lock })
  }

  entrylk(ctx: Ctx, args: FopArgs['entrylk']): Promise<Reply<'entrylk'>> {
    return this.#entryLock('entrylk', ctx, args.loc.inode, args)
  }

  fentrylk(ctx: Ctx, args: FopArgs['fentrylk']): Promise<Reply<'fentrylk'>> {
    return this.#entryLock('fentrylk', ctx, args.fd.inode, args)
  }

  async #entryLock(
    fop: 'entrylk' | 'fentrylk',
    ctx: Ctx,
    inode: Inode,
    args: FopArgs[typeof fop],
  ): Promise<Reply<'entrylk'>> {
    if (ctx.lkOwner === '') return failure(Errno.EINVAL)
    const locks = this.#obtain(inode)
    const unlocks = args.command === EntrylkCommand.UNLOCK
    const domain = canonicalDomain(args.domain)
    const refusal = this.#refusal(
      ctx,
      unlocks,
      locks.entries,
      domain,
      args.domain + (args.name ?? ''),
    )
    if (refusal !== undefined) return refusal
    const { owner, client, lkOwner, pid } = holderOf(ctx)
    const lock = {
      name: args.name,
      type: args.type,
      domain: args.domain,
      owner,
      client,
      lkOwner,
      pid,
    }
    const outcome = unlocks
      ? locks.entry(domain).release(lock)
      : locks
          .entry(domain)
          .acquire(lock, args.command === EntrylkCommand.LOCK, holder =>
            this.#contend(inode, holder, args.name ?? ''),
          )
    return this.#finish(locks, outcome, unlocks ? undefined : { fop, ctx, args, lock })
  }

  #finish(
    locks: InodeLocks,
    outcome: Promise<Outcome> | Outcome,
    grant: Grant | undefined,
  ): Finished | Promise<Finished> {
    this.#settle(locks)
    if (typeof outcome !== 'number')
      return outcome.then(result => this.#finish(locks, result, grant))
    if (outcome !== 0) return failure(outcome)
    const followed = grant && this.#moving.follow(grant)
    if (grant === undefined || followed === undefined) return { ok: true }
    return followed.then(reply => {
      if (!reply.ok) locks.withdraw(grant.lock)
      this.#settle(locks)
      return reply
    })
  }

  lk(ctx: Ctx, args: FopArgs['lk']): Promise<Reply<'lk'>> {
    return this.#posix.lk(ctx, args)
  }

  /** POSIX: closing any descriptor of a file drops the owner's locks on it. */
  async flush(ctx: Ctx, args: FopArgs['flush']): Promise<Reply<'flush'>> {
    const locks = this.#key.get(args.fd.inode)
    if (locks !== undefined && !locks.posix.empty) {
      const { owner } = holderOf(ctx)
      // The server's flush for a disconnected client has no owner, and drops all locks of the fd.
      if (ctx.lkOwner === '') locks.posix.drop(lock => lock.fd === args.fd.serial)
      else locks.posix.closed(owner)
      this.#settle(locks)
    }
    return this.#child.flush(ctx, args)
  }

  release(fd: Fd): void {
    const locks = this.#key.get(fd.inode)
    if (locks === undefined || locks.posix.empty) return
    locks.posix.drop(lock => lock.fd === fd.serial)
    this.#settle(locks)
  }

  unlink(ctx: Ctx, args: FopArgs['unlink']): Promise<Reply<'unlink'>> {
    if (this.#isAlone(ctx) && !requestsCounts(args.xdata)) return this.#child.unlink(ctx, args)
    const entries = { removed: args.loc, counted: args.loc, sparing: async () => args }
    return this.#removing(ctx, args, entries, this.#child.unlink)
  }

  rmdir(ctx: Ctx, args: FopArgs['rmdir']): Promise<Reply<'rmdir'>> {
    if (this.#isAlone(ctx) && !requestsCounts(args.xdata)) return this.#child.rmdir(ctx, args)
    const sparing = async (gfid: Gfid): Promise<Failure | undefined> =>
      (args.xdata?.getGfid(RMDIR_GFID) ?? gfid) === gfid ? undefined : failure(Errno.ESTALE)
    const entries = { removed: args.loc, counted: args.loc, sparing }
    return this.#removing(ctx, args, entries, this.#child.rmdir)
  }

  rename(ctx: Ctx, args: FopArgs['rename']): Promise<Reply<'rename'>> {
    if (this.#isAlone(ctx) && !requestsCounts(args.xdata)) return this.#child.rename(ctx, args)
    const sparing = async (): Promise<Failure | FopArgs['rename'] | undefined> => {
      const loc = { ...args.oldloc, gfid: NULL_GFID, inode: this.#self.inodes.create() }
      const source = await this.#child.lookup(ROOT_CTX, { loc })
      if (!source.ok)
        return source.errno === Errno.ENOENT || source.errno === Errno.ESTALE ? source : undefined
      if (isOther(args, source.stat.gfid)) return failure(Errno.ESTALE)
      if (isExclusive(args)) return failure(Errno.EEXIST)
      return source.stat.isDirectory ? undefined : renameOnly(args, source.stat.gfid)
    }
    const entries = { removed: args.newloc, counted: args.oldloc, sparing }
    return this.#removing(ctx, args, entries, this.#child.rename)
  }

  async getxattr(ctx: Ctx, args: FopArgs['getxattr']): Promise<Reply<'getxattr'>> {
    return this.#cleared(ctx, args.loc.inode, args.name) ?? this.#child.getxattr(ctx, args)
  }

  async fgetxattr(ctx: Ctx, args: FopArgs['fgetxattr']): Promise<Reply<'fgetxattr'>> {
    if (args.name === LOCK_INFO) return this.#lockInfo(args.fd)
    return this.#cleared(ctx, args.fd.inode, args.name) ?? this.#child.fgetxattr(ctx, args)
  }

  async fsetxattr(ctx: Ctx, args: FopArgs['fsetxattr']): Promise<Reply<'fsetxattr'>> {
    if (args.dict.has(LOCK_INFO)) return this.#claim(ctx, args)
    return this.#child.fsetxattr(ctx, args)
  }

  #lockInfo(fd: Fd): Reply<'fgetxattr'> {
    const held = this.#key.get(fd.inode)?.posix.through(fd.serial) === true
    if (held && this.#records.superseded) return failure(Errno.ENOTCONN)
    return { ok: true, dict: held ? printLockInfo(this.#brick, fd.serial) : new Dict() }
  }

  /** Lock migration: transfers the locks of another connection's fd to this one. */
  #claim(ctx: Ctx, { fd, dict, xdata }: FopArgs['fsetxattr']): Reply<'fsetxattr'> {
    const claimed = parseLockInfo(dict, this.#brick)
    if (typeof claimed === 'number') return failure(claimed)
    const locks = this.#key.get(fd.inode)
    if (claimed.fd !== undefined && locks !== undefined) {
      const heir = { client: ctx.client, fd: fd.serial }
      locks.posix.move(claimed.fd, heir, xdata?.has(ONLY_GRANTED) !== true)
      this.#settle(locks)
    }
    return { ok: true }
  }

  /** Runs a clear-locks request; returns undefined if `name` is an ordinary xattr. */
  #cleared(ctx: Ctx, inode: Inode, name: string): Reply<'getxattr'> | undefined {
    const request = parseClearLocks(name)
    if (request === undefined) return undefined
    // Any user who can read the file could otherwise break other users' locks and replicate's own.
    if (!request.interrupt && ctx.uid !== 0) return failure(Errno.EPERM)
    const locks = this.#key.get(inode)
    const cleared =
      locks === undefined ? { blocked: 0, granted: 0 } : clearLocks(locks, request, ctx)
    const text =
      cleared.blocked + cleared.granted === 0
        ? 'No locks cleared.'
        : `${this.#self.graph.process.volfileId}: ${request.type} blocked locks=${cleared.blocked} granted locks=${cleared.granted}`
    return { ok: true, dict: new Dict().setString(name, text) }
  }

  async getactivelk(_ctx: Ctx, args: FopArgs['getactivelk']): Promise<Reply<'getactivelk'>> {
    const granted = this.#key.get(args.loc.inode)?.posix.granted ?? []
    return {
      ok: true,
      locks: granted.map(lock => ({ flock: describe(lock), client: lock.client, flags: 0 })),
    }
  }

  async setactivelk(_ctx: Ctx, args: FopArgs['setactivelk']): Promise<Reply<'setactivelk'>> {
    const locks = this.#obtain(args.loc.inode)
    for (const { flock, client } of args.locks) {
      const range = normalise(flock)
      if (range === undefined) return failure(Errno.EINVAL)
      const holder: Holder = {
        owner: ownerOf(client, flock.lkOwner),
        client,
        lkOwner: flock.lkOwner,
        pid: flock.pid,
      }
      const outcome = locks.posix.acquire(
        { ...holder, ...range, caller: flock.pid, write: flock.type === LockType.WRLCK, fd: 0 },
        false,
      )
      if (outcome !== 0) {
        this.#settle(locks)
        return failure(Errno.EAGAIN)
      }
    }
    this.#settle(locks)
    return { ok: true }
  }

  clientGone(client: string): void {
    this.#drain.clientGone(client)
    for (const locks of this.#locked) {
      locks.dropClient(client)
      this.#settle(locks)
    }
  }

  clientFenced(client: string): void {
    this.#drain.clientGone(client)
    for (const locks of this.#locked) {
      locks.dropSetLocks(client)
      this.#settle(locks)
    }
  }

  dump(): Readonly<Record<string, unknown>> {
    return dumpLocks(this.#locked)
  }

  /** The layer of fops that create names. */
  naming(inner: Xlator): Xlator {
    return this.#names?.recording(inner) ?? {}
  }

  /** The layer of fops that return the lock counts which their xdata requests. */
  counting(): Xlator {
    return wrapFops(this.#child, COUNTING, child => this.#count(child))
  }

  /** The outermost layer. */
  guarding(inner: Xlator): Xlator {
    return checkingLockOwners(this.#clients, this.#gate, { ...this.#child, ...inner })
  }

  #count(child: Fop<FopName>): Fop<FopName> {
    const counted = async (
      ctx: Ctx,
      args: FopArgs[FopName],
      xdata: Dict,
    ): Promise<Reply<FopName>> => {
      const reply = await child(ctx, { ...args, xdata: withoutCounts(xdata) })
      if (!reply.ok) return reply
      const inode = this.#subject(args, reply)
      const loc = 'loc' in args ? args.loc : undefined
      return {
        ...reply,
        xdata: addCounts(xdata, reply.xdata, {
          locks: inode === undefined ? undefined : this.#key.get(inode),
          unlockedMs:
            xdata.has(UNLOCKED_MS) && 'stat' in reply
              ? this.#unlockedMs(reply.stat.gfid)
              : undefined,
          ...(loc?.parent === undefined
            ? {}
            : { parentLocks: this.#key.get(loc.parent), name: loc.name }),
        }),
      }
    }
    return (ctx, args) =>
      requestsCounts(args.xdata) ? counted(ctx, args, args.xdata) : child(ctx, args)
  }

  #unlockedMs(gfid: Gfid): number | undefined {
    const inode = this.#self.inodes.find(gfid)
    const locks = inode && this.#key.get(inode)
    if (locks !== undefined && this.#rangeLocked.has(locks)) return undefined
    const elapsed = this.#self.env.clock.monotonic() - this.#unlocks.latest(gfid)
    return Math.min(Math.floor(elapsed), UNLOCKED_MS_MAX)
  }

  /** The inode whose locks are counted: the one that a lookup found, else the fop's own. */
  #subject(args: FopArgs[FopName], reply: Reply<FopName>): Inode | undefined {
    if ('fd' in args) return args.fd.inode
    if (!('loc' in args)) return undefined
    if (args.loc.inode.linked || !('stat' in reply)) return args.loc.inode
    return this.#self.inodes.find((reply as { stat: { gfid: Inode['gfid'] } }).stat.gfid)
  }

  /** Runs a fop that removes an entry, and returns the requested lock counts. */
  async #removing<
    A extends { xdata?: Dict | undefined },
    R extends { ok: boolean; xdata?: Dict | undefined },
  >(
    ctx: Ctx,
    request: A,
    removal: Removal<A>,
    call: (ctx: Ctx, args: A) => Promise<R>,
  ): Promise<R | Failure> {
    const args = await this.#admit(ctx, request, removal)
    if ('ok' in args) return args
    const loc = removal.counted
    const { xdata } = args
    if (!requestsCounts(xdata)) return call(ctx, args)
    const reply = await call(ctx, { ...args, xdata: withoutCounts(xdata) })
    if (!reply.ok) return reply
    const locks = loc.parent === undefined ? undefined : this.#key.get(loc.parent)
    return {
      ...reply,
      xdata: addCounts(xdata, reply.xdata, { locks, parentLocks: locks, name: loc.name }),
    }
  }

  /** True if no inodelk on this brick can block a removal by the caller. */
  #isAlone(ctx: Ctx): boolean {
    return !ordersRemovals(ctx) || this.#rangeLocked.size === 0 || this.#onlyClient === ctx.client
  }

  /**
   * Waits until no other client holds an inodelk on the entry's inode, and returns the arguments
   * for the fop. Fails with ENOTCONN if the caller has disconnected meanwhile.
   */
  async #admit<A>(ctx: Ctx, args: A, { removed: loc, sparing }: Removal<A>): Promise<A | Failure> {
    if (this.#isAlone(ctx)) return args
    if (loc.inode.linked && this.#key.get(loc.inode) === undefined) return args
    // The brick's inode table may know neither the entry's name nor its type.
    const found = await this.#child.lookup(ROOT_CTX, { loc })
    if (!found.ok) return args
    const inode = this.#self.inodes.find(found.stat.gfid)
    if (inode === undefined || this.#key.get(inode) === undefined) return args
    // A caller that cannot remove this directory has not locked it. Waiting would deadlock with an
    // rmdir that holds the directory's lock and waits for the parent's, which the caller holds.
    const spared = found.stat.isDirectory ? await sparing(inode.gfid) : undefined
    if (spared !== undefined) return spared
    const free = await this.#key.get(inode)?.removable(ctx, holder => {
      this.#contend(inode, holder, undefined)
    })
    return free === false ? failure(Errno.ENOTCONN) : args
  }

  /** Enforces the limits that bound the memory of a client's locks. */
  #refusal(
    { client }: Ctx,
    unlocks: boolean,
    domains: ReadonlyMap<string, unknown>,
    domain: string,
    storedNames: string,
  ): Failure | undefined {
    if (storedNames.length > NAMES_LENGTH_MAX) return failure(Errno.ENAMETOOLONG)
    if (domains.size >= DOMAINS_MAX && !domains.has(domain)) return failure(Errno.ENOLCK)
    const errno = unlocks ? undefined : this.#clients.refusal(client)
    return errno === undefined ? undefined : failure(errno)
  }

  #obtain(inode: Inode): InodeLocks {
    return this.#key.obtain(inode, () => new InodeLocks(inode, this.#clients))
  }

  #settle(locks: InodeLocks): void {
    locks.settle()
    const held = !locks.posix.empty || locks.ranges.size > 0 || locks.entries.size > 0
    if (held) this.#locked.add(locks)
    else this.#locked.delete(locks)
    if (locks.ranges.size > 0) this.#rangeLocked.add(locks)
    else if (this.#rangeLocked.delete(locks))
      this.#unlocks.add(locks.inode.gfid, this.#self.env.clock.monotonic())
    // Free the lock state: every written file is locked once, and its inode stays cached for long.
    if (!held && this.#key.get(locks.inode) === locks) this.#key.set(locks.inode, undefined)
  }

  /** Sends a contention upcall to the lock's holder, at most once per notify-contention-delay. */
  #contend(inode: Inode, holder: DomainHolder, name: string | undefined): void {
    const { options: set, env } = this.#self
    if (!set['notify-contention']) return
    const now = env.clock.monotonic()
    const told = this.#notified.get(holder) ?? Number.NEGATIVE_INFINITY
    if (now - told <= set['notify-contention-delay'] * 1000) return
    this.#notified.set(holder, now)
    this.#self.notify(contentionEvent(inode, holder, name))
  }
}

function contentionEvent(
  inode: Inode,
  { client, domain }: Pick<DomainHolder, 'client' | 'domain'>,
  name: string | undefined,
): Parameters<Self['notify']>[0] {
  const { gfid } = inode
  return name === undefined
    ? { kind: 'inodelk-contention', gfid, domain, client }
    : { kind: 'entrylk-contention', gfid, domain, name, client }
}

export const locks = defineXlator({
  type: 'features/locks',
  options,
  services: BrickServices,
  create: (self, services) => {
    const core = new Locks(self, services)
    return layered(
      core,
      () => core.counting(),
      inner => core.naming(inner),
      inner => core.guarding(inner),
    )
  },
})
