/**
 * features/upcall: sends cache invalidations to clients when other clients change an inode.
 *
 * The brick records which clients have recently used each inode, and notifies all of them of a
 * change, except the one that made it. Off unless `cache-invalidation` is on. Facts:
 * xlators/features/upcall/src.
 *
 * Names leases (names-leases.ts) and change watches (watches.ts) work regardless, since they notify
 * only clients that requested them.
 */

import {
  type Change,
  type ChangeListener,
  type ChangeOutcome,
  type ChangeSubscriber,
  type ContextKey,
  type Ctx,
  defineOptions,
  defineXlator,
  Dict,
  EMPTY_IATT,
  Errno,
  failure,
  type FopArgs,
  type Fops,
  gfidText,
  globRegExp,
  type Iatt,
  type Inode,
  IPC_UPCALL,
  type Loc,
  type OnFd,
  type OnLoc,
  type Reply,
  ROOT_CTX,
  SetAttr,
  subscribedFops,
  type Subvolume,
  type GraphEvent,
  targetOf,
  UpcallFlag,
  valueBytes,
  WatchFlags,
  type Xlator,
  type XlatorSelf,
} from '@ashlar/core'
import { BrickServices } from '../../services.ts'
import { leaseSubscriber, leasingFops, NamesLeases } from './names-leases.ts'
import { Watches } from './watches.ts'
import { WatchingFops } from './watching-fops.ts'

const options = defineOptions({
  'cache-invalidation': {
    kind: 'bool',
    default: 'off',
    since: 30700,
    doc: 'Send upcalls to clients when another client changes a file.',
  },
  'cache-invalidation-timeout': {
    kind: 'int',
    default: '60',
    min: 0,
    max: 600,
    since: 30700,
    doc: 'Seconds after its last access to a file during which a client gets upcalls for it.',
  },
})

type Self = XlatorSelf<typeof options>
/** When each client last used an inode, in milliseconds of the clock. */
type Users = Map<string, number>

/** Limits on the number of registered xattr patterns, and on the length of each. */
const PATTERNS_MAX = 256
const PATTERN_LENGTH_MAX = 256
const CHANGED_DATA = UpcallFlag.SIZE | UpcallFlag.TIMES
const CHANGED_LINKS = UpcallFlag.NLINK | UpcallFlag.TIMES
/** Fops that make their client a user of the inode. */
const USES = ['stat', 'fstat', 'open', 'opendir', 'readv', 'getxattr', 'readlink'] as const

interface Invalidation {
  readonly flags: number
  readonly stat?: Iatt | undefined
  readonly parentStat?: Iatt | undefined
  readonly oldParentStat?: Iatt | undefined
  readonly xdata?: Dict
}

class Invalidations {
  readonly #self: Self
  readonly #child: Subvolume
  readonly #users: ContextKey<Users>
  /** Names of xattrs that some client caches. */
  readonly #xattrs = new Map<string, RegExp>()

  constructor(self: Self) {
    this.#self = self
    this.#child = self.child
    this.#users = self.contextKey<Users>()
  }

  /** The fops that record users. While the option is off, they add no promise. */
  fops(): Partial<Fops> {
    const child = this.#child
    const fops: Partial<Fops> = {
      lookup: (ctx, args) => (this.#on ? this.#lookup(ctx, args) : child.lookup(ctx, args)),
      readdirp: (ctx, args) => (this.#on ? this.#readdirp(ctx, args) : child.readdirp(ctx, args)),
      ipc: (ctx, args) => this.#ipc(ctx, args),
    }
    for (const fop of USES) {
      const call = child[fop] as (ctx: Ctx, args: OnLoc | OnFd) => Promise<never>
      fops[fop] = (ctx: Ctx, args: OnLoc | OnFd) => {
        if (this.#on) this.#used(ctx, targetOf(args))
        return call(ctx, args)
      }
    }
    return fops
  }

  async #lookup(ctx: Ctx, args: FopArgs['lookup']): Promise<Reply<'lookup'>> {
    const reply = await this.#child.lookup(ctx, args)
    if (reply.ok && this.#on) this.#used(ctx, this.#self.inodes.find(reply.stat.gfid))
    return reply
  }

  async #readdirp(ctx: Ctx, args: FopArgs['readdirp']): Promise<Reply<'readdirp'>> {
    const reply = await this.#child.readdirp(ctx, args)
    if (reply.ok && this.#on)
      for (const entry of reply.entries) this.#used(ctx, this.#self.inodes.find(entry.stat.gfid))
    return reply
  }

  readonly subscriber: ChangeSubscriber = (ctx, change, fop) => {
    // The reply to an open has no attributes for an upcall to carry.
    if (!this.#on || fop === 'open') return undefined
    if (change.kind === 'remove') return this.#removing(ctx, change.loc)
    if (change.kind === 'rename') return this.#renaming(ctx, change.oldloc, change.loc)
    return reply => {
      if (reply.ok) this.#report(ctx, change, reply)
    }
  }

  #report(ctx: Ctx, change: Change, reply: ChangeOutcome & { ok: true }): void {
    const { stat = EMPTY_IATT, poststat, postparent } = reply
    switch (change.kind) {
      case 'data':
        return this.#changed(ctx, change.inode, { flags: CHANGED_DATA, stat: poststat })
      case 'attributes':
        return this.#changed(ctx, change.inode, {
          flags: attributeFlags(change.valid),
          stat: poststat,
        })
      case 'xattrs':
        return this.#xattrsChanged(ctx, change.inode, UpcallFlag.XATTR, change.dict)
      case 'counters':
        return this.#xattrsChanged(
          ctx,
          change.inode,
          UpcallFlag.XATTR,
          changedCounters(change.dict),
        )
      case 'removed-xattrs':
        return this.#xattrsChanged(ctx, change.inode, UpcallFlag.XATTR_RM, asKeys(change.names))
      case 'link':
        this.#changed(ctx, change.inode, { flags: CHANGED_LINKS, stat })
        return this.#directoryChanged(ctx, change.loc.parent, postparent)
      default:
        this.#used(ctx, this.#self.inodes.find(stat.gfid))
        return this.#directoryChanged(ctx, change.loc.parent, postparent)
    }
  }

  async #removing(ctx: Ctx, loc: Loc): Promise<ChangeListener> {
    const inode = await this.#inodeOf(loc)
    return reply => {
      if (!reply.ok) return
      this.#changed(ctx, inode, { flags: CHANGED_LINKS, parentStat: reply.postparent })
      this.#directoryChanged(ctx, loc.parent, reply.postparent)
    }
  }

  async #renaming(ctx: Ctx, oldloc: Loc, newloc: Loc): Promise<ChangeListener> {
    const renamed = await this.#inodeOf(oldloc)
    const replaced = await this.#inodeOf(newloc)
    return reply => {
      if (!reply.ok) return
      const { stat, postnewparent: parentStat, postoldparent: oldParentStat } = reply
      this.#changed(ctx, renamed, { flags: UpcallFlag.RENAME, stat, parentStat, oldParentStat })
      this.#changed(ctx, replaced, { flags: CHANGED_LINKS })
      this.#directoryChanged(ctx, oldloc.parent, oldParentStat)
      if (newloc.parent !== oldloc.parent) this.#directoryChanged(ctx, newloc.parent, parentStat)
    }
  }

  /** Clients register xattrs only when they connect, so this works while the option is off too. */
  async #ipc(ctx: Ctx, args: FopArgs['ipc']): Promise<Reply<'ipc'>> {
    if (args.op !== IPC_UPCALL) return this.#child.ipc(ctx, args)
    for (const name of args.xdata?.keys() ?? []) {
      if (name.length > PATTERN_LENGTH_MAX || this.#xattrs.size >= PATTERNS_MAX)
        return failure(Errno.EINVAL)
      this.#xattrs.set(name, globRegExp(name))
    }
    return { ok: true }
  }

  /**
   * Evicting an inode loses its list of users, so they are notified not to expect invalidations.
   */
  forget(inode: Inode): void {
    if (!this.#on) return
    const users = this.#users.get(inode)
    if (users === undefined) return
    for (const client of users.keys()) this.#notify(client, inode, { flags: UpcallFlag.FORGET })
  }

  /** Removes a disconnected client from all inodes. */
  clientGone(client: string): void {
    if (!this.#on) return
    for (const inode of this.#self.inodes) this.#users.get(inode)?.delete(client)
  }

  get #on(): boolean {
    return this.#self.options['cache-invalidation']
  }

  #used(ctx: Ctx, inode: Inode | undefined): void {
    if (!this.#on || inode === undefined || ctx.client === '') return
    this.#users.obtain(inode, () => new Map()).set(ctx.client, this.#self.env.clock.monotonic())
  }

  /** The inode of an entry. The brick's inode table may not know it by name. */
  async #inodeOf(loc: Loc): Promise<Inode | undefined> {
    if (!this.#on || loc.inode.linked) return loc.inode
    const found = await this.#child.lookup(ROOT_CTX, { loc })
    return found.ok ? this.#self.inodes.find(found.stat.gfid) : undefined
  }

  /** Without PARENT_TIMES: libgfapi drops an upcall that has that flag and names no parent. */
  #directoryChanged(ctx: Ctx, directory: Inode | undefined, stat: Iatt | undefined): void {
    this.#changed(ctx, directory, { flags: UpcallFlag.TIMES, stat })
  }

  #xattrsChanged(ctx: Ctx, inode: Inode, flags: number, dict: Dict): void {
    if (!this.#on) return
    const cached = new Dict()
    for (const [key, value] of dict) {
      for (const pattern of this.#xattrs.values()) if (pattern.test(key)) cached.set(key, value)
    }
    if (cached.size > 0) this.#changed(ctx, inode, { flags, xdata: cached })
  }

  #changed(ctx: Ctx, inode: Inode | undefined, change: Invalidation): void {
    if (!this.#on || inode?.linked !== true) return
    const users = this.#users.get(inode)
    if (users !== undefined && ctx.client !== '') {
      const now = this.#self.env.clock.monotonic()
      const limit = this.#self.options['cache-invalidation-timeout'] * 1000
      for (const [client, last] of users) {
        if (client === ctx.client) continue
        if (now - last > 2 * limit) users.delete(client)
        else if (now - last < limit) this.#notify(client, inode, change)
      }
    }
    this.#used(ctx, inode)
  }

  #notify(client: string, inode: Inode, change: Invalidation): void {
    this.#self.notify({
      kind: 'cache-invalidation',
      client,
      change: {
        gfid: inode.gfid,
        flags: change.flags,
        expireTime: this.#self.options['cache-invalidation-timeout'],
        stat: change.stat ?? EMPTY_IATT,
        parentStat: change.parentStat ?? EMPTY_IATT,
        oldParentStat: change.oldParentStat ?? EMPTY_IATT,
        xdata: change.xdata,
      },
    })
  }
}

function asKeys(names: readonly string[]): Dict {
  return names.reduce((keys, name) => keys.setString(name, ''), new Dict())
}

/** Drops the changelog counters to which an xattrop adds zero, since they do not change. */
function changedCounters(dict: Dict): Dict {
  const changed = new Dict()
  for (const [key, value] of dict) {
    const zero = key.startsWith('trusted.afr.') && valueBytes(value)?.every(byte => byte === 0)
    if (zero !== true) changed.set(key, value)
  }
  return changed
}

function attributeFlags(valid: number): number {
  let flags: number = UpcallFlag.TIMES
  if ((valid & SetAttr.MODE) !== 0) flags |= UpcallFlag.MODE | UpcallFlag.PERM
  if ((valid & (SetAttr.UID | SetAttr.GID)) !== 0) flags |= UpcallFlag.OWN
  if ((valid & SetAttr.SIZE) !== 0) flags |= UpcallFlag.SIZE
  return flags
}

function create(self: Self, { hooks }: BrickServices): Xlator {
  const { clock, random } = self.env
  const leases = new NamesLeases(clock, gfidText(random.uuid()), (client, gfid, lease) =>
    self.notify({ kind: 'names-recall', client, gfid, lease }),
  )
  const watches = new Watches(clock, event => self.notify(event), self.env)
  hooks.provide('features/upcall', {
    endCaching() {
      leases.close()
      watches.close()
    },
  })
  const invalidations = new Invalidations(self)
  const fops = invalidations.fops()
  const below = (): Fops => ({ ...self.child, ...fops })
  const watching = new WatchingFops(watches, below())
  Object.assign(fops, watching.fops())
  Object.assign(fops, leasingFops(leases, below()))
  const subscribers = [leaseSubscriber(leases), watching.subscriber, invalidations.subscriber]
  return Object.assign(fops, subscribedFops(below(), subscribers), {
    // An option can change what a user may read.
    reconfigure: () => watches.revokeAll(),
    notify: (event: GraphEvent) => {
      if (event.kind === 'brick-rule') watches.addRule(event.rule)
      else if (event.kind === 'attributes-changed')
        watches.changed('', event.gfid, WatchFlags.ATTRIBUTES, false)
      else self.notify(event)
    },
    forget: (inode: Inode) => invalidations.forget(inode),
    clientGone: (client: string) => {
      leases.clientGone(client)
      watches.unsubscribe(client)
      invalidations.clientGone(client)
    },
    dump: () => ({
      namesLeases: leases.size,
      watchers: watches.watcherCount,
      watchedObjects: watches.objectCount,
    }),
  })
}

export const upcall = defineXlator({
  type: 'features/upcall',
  options,
  services: BrickServices,
  create,
})
