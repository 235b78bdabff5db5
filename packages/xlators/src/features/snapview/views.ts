/** Views: the snapshot daemon's client graphs. Each is opened on first use, and closed when it is idle. */

import {
  type Ctx,
  type Dict,
  entryLoc,
  type Env,
  Errno,
  failure,
  type Failure,
  type Gfid,
  haltOnAssertion,
  type Inode,
  inodeLoc,
  type Loc,
  type LookupReply,
  onBug,
  type OpenedClient,
  type ProcessInfo,
  type Timer,
} from '@ashlar/core'

const IDLE_MS = 600_000

export class View {
  readonly graph: OpenedClient['graph']
  /** Open fds and running fops. */
  users = 0
  closed = false
  /** Cluster translators need a lookup of an inode before any other fop. */
  readonly #lookedUp = new WeakSet<Inode>()

  constructor(graph: OpenedClient['graph']) {
    this.graph = graph
  }

  /** Runs `use` with the object's inode referenced. */
  async withInode<R>(
    ctx: Ctx,
    gfid: Gfid,
    use: (inode: Inode) => Promise<R>,
  ): Promise<R | Failure> {
    const { inodes } = this.graph
    let inode = inodes.find(gfid)
    if (inode === undefined || !this.#lookedUp.has(inode)) {
      const found = await this.lookupGfid(ctx, gfid)
      if (!found.ok) return found
      inode = found.inode
    }
    inodes.ref(inode)
    try {
      return await use(inode)
    } finally {
      inodes.unref(inode)
    }
  }

  lookupGfid(ctx: Ctx, gfid: Gfid, xdata?: Dict): Promise<Found | Failure> {
    const { inodes } = this.graph
    return this.#lookup(ctx, { ...inodeLoc(inodes.find(gfid) ?? inodes.create()), gfid }, xdata)
  }

  lookupEntry(ctx: Ctx, directory: Gfid, name: string, xdata?: Dict): Promise<Found | Failure> {
    const { inodes } = this.graph
    return this.withInode(ctx, directory, parent =>
      this.#lookup(
        ctx,
        entryLoc(parent, name, inodes.child(parent, name) ?? inodes.create()),
        xdata,
      ),
    )
  }

  async #lookup(ctx: Ctx, loc: Loc, xdata: Dict | undefined): Promise<Found | Failure> {
    const { inodes, top } = this.graph
    inodes.ref(loc.inode)
    try {
      const reply = await top.lookup(ctx, { loc, xdata })
      if (!reply.ok) return reply
      const same = !loc.inode.linked || loc.inode.gfid === reply.stat.gfid
      const inode = inodes.link(
        same ? loc.inode : inodes.create(),
        reply.stat,
        loc.parent,
        loc.name,
      )
      if (inode.nlookup === 0) inodes.lookup(inode)
      if (inode === loc.inode) this.#lookedUp.add(inode)
      return { inode, ...reply }
    } finally {
      inodes.unref(loc.inode)
    }
  }
}

export interface Found extends LookupReply {
  readonly inode: Inode
}

interface Slot {
  readonly opening: Promise<{ view: View; client: OpenedClient } | undefined>
  used: boolean
  timer?: Timer
}

export class Views {
  readonly #env: Env
  readonly #open: NonNullable<ProcessInfo['openClient']>
  /** By volfile id. */
  readonly #slots = new Map<string, Slot>()

  constructor(env: Env, open: NonNullable<ProcessInfo['openClient']>) {
    this.#env = env
    this.#open = open
  }

  get size(): number {
    return this.#slots.size
  }

  /** Fails with ENOTCONN if the graph does not come up. The next call tries again. */
  async use<R>(volfileId: string, use: (view: View) => Promise<R>): Promise<R | Failure> {
    const slot = this.#slots.get(volfileId) ?? this.#begin(volfileId)
    slot.used = true
    const view = (await slot.opening)?.view
    if (view === undefined || view.closed) return failure(Errno.ENOTCONN)
    view.users += 1
    try {
      return await use(view)
    } finally {
      view.users -= 1
    }
  }

  /** Closes all graphs but those of `volfileIds`. */
  async keepOnly(volfileIds: readonly string[]): Promise<void> {
    const others = [...this.#slots].filter(([id]) => !volfileIds.includes(id))
    await Promise.all(others.map(([id, slot]) => this.#close(id, slot)))
  }

  #begin(volfileId: string): Slot {
    const opening = this.#open(volfileId).then(
      client => {
        const view = new View(client.graph)
        this.#closeWhenIdle(volfileId, slot, view)
        return { view, client }
      },
      (error: Error) => {
        haltOnAssertion(this.#env, error)
        this.#env.log.warning('a snapshot cannot be reached', {
          id: volfileId,
          reason: error.message,
        })
        if (this.#slots.get(volfileId) === slot) this.#slots.delete(volfileId)
        return undefined
      },
    )
    const slot: Slot = { opening, used: true }
    this.#slots.set(volfileId, slot)
    return slot
  }

  #closeWhenIdle(volfileId: string, slot: Slot, view: View): void {
    slot.used = false
    slot.timer = this.#env.clock.after(IDLE_MS, () => {
      if (slot.used || view.users > 0) this.#closeWhenIdle(volfileId, slot, view)
      else this.#close(volfileId, slot).catch(onBug(this.#env, 'closing a snapshot'))
    })
  }

  async #close(volfileId: string, slot: Slot): Promise<void> {
    this.#slots.delete(volfileId)
    const opened = await slot.opening
    if (opened === undefined) return
    slot.timer?.cancel()
    opened.view.closed = true
    await opened.client.close()
  }
}
