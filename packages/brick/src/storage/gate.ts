/**
 * Gate: stands before the fops of storage/posix. It records changes in the journal, holds fops for the
 * commit of a move, and forwards them to the destination afterwards. A snapshot adds its guard.
 */

import {
  type Ctx,
  delay,
  Errno,
  failure,
  type Fd,
  FOP_NAMES,
  type FopArgs,
  type FopName,
  MODIFYING_FOPS,
  type PlainFop,
  type Reply,
  withoutLockOwners,
  type Xlator,
} from '@ashlar/core'
import { itemsAfter, itemsOf } from './journal/items.ts'
import type { Journal } from './journal/journal.ts'
import type { Brick } from './posix/brick.ts'

type AnyFop = (ctx: Ctx, args: never) => Promise<Reply<FopName>>

export interface ChangeGuard {
  /** Calls `run` now or later. */
  around<R>(fop: PlainFop, args: FopArgs[PlainFop], run: () => Promise<R>): Promise<R>
}

const CLOSED = Promise.resolve(failure(Errno.ENOTCONN))

export class Gate {
  /** Set while a snapshot is taken. */
  guard: ChangeGuard | undefined
  /** Added to each change while the copy has to catch up with the writers. */
  throttleMs = 0
  /** Changes that storage/posix has begun and not finished. */
  changing = 0
  /** All changes that it has begun. */
  changes = 0
  /** Forwarded fops that have no reply yet, and when the last one arrived (monotonic). */
  forwarding = 0
  forwardedAt = 0
  readonly #brick: Brick
  readonly #journal: Journal
  #held: (() => void)[] | undefined
  #heldLocks: (() => void)[] | undefined
  #destination: Xlator | undefined
  #closed = false
  #hasLostWrites = false
  #onDrained: (() => void) | undefined

  constructor(brick: Brick, journal: Journal) {
    this.#brick = brick
    this.#journal = journal
  }

  /** True from the start of a move's seal on. */
  get isCommitting(): boolean {
    return this.throttleMs > 0 || this.#held !== undefined || this.#destination !== undefined
  }

  get isForwarding(): boolean {
    return this.#destination !== undefined
  }

  /** True if each new inodelk and entrylk needs `forwardLock`. */
  get divertsLocks(): boolean {
    return this.#heldLocks !== undefined || this.#destination !== undefined
  }

  /** Returns the fops of `posix` behind this gate. */
  wrap(posix: Xlator): Xlator {
    const fops: Record<string, AnyFop> = {}
    for (const fop of FOP_NAMES) {
      const inner = posix[fop] as AnyFop | undefined
      if (inner !== undefined) fops[fop] = this.#wrapFop(fop, inner)
    }
    return fops as Xlator
  }

  /** Reads are held too: after the commit this brick's data is stale. */
  hold(): void {
    this.holdLocks()
    this.#held ??= []
  }

  holdLocks(): void {
    this.#heldLocks ??= []
  }

  /** Runs a lock fop on the destination. Returns undefined if the commit has not happened. */
  async forwardLock<F extends PlainFop>(
    fop: F,
    ctx: Ctx,
    args: FopArgs[F],
  ): Promise<Reply<FopName> | undefined> {
    const held = this.#heldLocks
    if (held !== undefined) await new Promise<void>(resolve => held.push(resolve))
    if (this.#closed) return CLOSED
    return this.isForwarding ? this.#forward(fop, ctx, args as never) : undefined
  }

  /** Runs the held fops in their order: on `destination` from now on, if one is given. */
  open(destination?: Xlator): void {
    const held = [...(this.#held ?? []), ...(this.#heldLocks ?? [])]
    this.#held = this.#heldLocks = undefined
    this.#destination ??= destination
    this.throttleMs = 0
    for (const run of held) run()
  }

  /**
   * Fails the held fops and all later ones with ENOTCONN, and resolves when no change is running. A
   * shared process outlives the brick, whose directory may then be served again or removed.
   */
  close(): Promise<void> {
    this.#closed = true
    this.open()
    return new Promise(resolve => {
      if (this.changing === 0) resolve()
      else this.#onDrained = resolve
    })
  }

  release(fd: Fd): void {
    this.#destination?.release?.(fd)
  }

  #wrapFop(fop: PlainFop, inner: AnyFop): AnyFop {
    const modifies = MODIFYING_FOPS.has(fop) || fop === 'open'
    const run: AnyFop = (ctx, request) => {
      if (this.#closed) return CLOSED
      const held = this.#held
      if (held !== undefined) {
        return new Promise(resolve => held.push(() => resolve(run(ctx, request))))
      }
      if (this.#destination !== undefined && !this.#continuesListing(fop, request)) {
        return this.#forward(fop, ctx, request)
      }
      const args = withoutLockOwners(request)
      if (!modifies) return inner(ctx, args)
      if (this.guard === undefined) return this.#change(fop, inner, ctx, args)
      return this.guard.around(fop, args, () => this.#change(fop, inner, ctx, args))
    }
    if (!modifies) return run
    const { clock } = this.#brick.self.env
    // Only replies are delayed. Delaying requests could reorder them.
    return (ctx, args) =>
      this.throttleMs > 0
        ? run(ctx, args).then(reply => delay(clock, this.throttleMs).then(() => reply))
        : run(ctx, args)
  }

  /** The offsets of a listing that began here mean nothing on another file system. */
  #continuesListing(fop: FopName, { fd }: { fd: Fd }): boolean {
    return (fop === 'readdir' || fop === 'readdirp') && this.#brick.fds.get(fd) !== undefined
  }

  async #change(fop: PlainFop, inner: AnyFop, ctx: Ctx, args: never): Promise<Reply<FopName>> {
    const journal = this.#journal
    const batch = journal.active
      ? journal.begin(itemsOf(this.#brick, fop, args), ctx.priority)
      : undefined
    this.changing += 1
    this.changes += 1
    try {
      return await inner(ctx, args)
    } finally {
      this.changing -= 1
      if (this.changing === 0) this.#onDrained?.()
      if (batch !== undefined) journal.finish(batch)
      else if (journal.active) journal.add(itemsAfter(this.#brick, fop, args), ctx.priority)
    }
  }

  async #forward(fop: FopName, ctx: Ctx, args: never): Promise<Reply<FopName>> {
    this.forwarding += 1
    try {
      const reply = await ((this.#destination as Xlator)[fop] as AnyFop)(ctx, args)
      if (!reply.ok || (fop !== 'fsync' && fop !== 'fsyncdir')) return reply
      // The clients do not notice the destination's power failure, and would take a sync for proof of their writes.
      this.#hasLostWrites ||= this.#brick.self.graph.lostWrites.reportToMount()
      return this.#hasLostWrites ? failure(Errno.EIO) : reply
    } finally {
      this.forwarding -= 1
      this.forwardedAt = this.#brick.self.env.clock.monotonic()
    }
  }
}
