/**
 * Gate: stands before the fops of storage/posix. During a move it records changes, holds fops for the
 * commit, and forwards them to the destination afterwards.
 */

import {
  changesOf,
  type Ctx,
  delay,
  type Fd,
  FOP_NAMES,
  type FopName,
  MODIFYING_FOPS,
  type PlainFop,
  type Reply,
  type Xlator,
} from '@ashlar/core'
import type { Brick } from '../posix/brick.ts'
import type { PendingChanges } from './pending-changes.ts'
import { recordChange } from './tracking.ts'

type AnyFop = (ctx: Ctx, args: never) => Promise<Reply<FopName>>

export class Gate {
  /** Its `pending` receives the changes. */
  recorder: { readonly pending: PendingChanges } | undefined
  /** Added to each change while the copy has to catch up with the writers. */
  throttleMs = 0
  /** Changes that storage/posix has begun and not finished. */
  changing = 0
  /** Forwarded fops that have no reply yet, and when the last one arrived (monotonic). */
  forwarding = 0
  forwardedAt = 0
  readonly #brick: Brick
  #held: (() => void)[] | undefined
  #destination: Xlator | undefined

  constructor(brick: Brick) {
    this.#brick = brick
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
    this.#held ??= []
  }

  /** Runs the held fops in their order: on `destination` from now on, if one is given. */
  open(destination?: Xlator): void {
    const held = this.#held ?? []
    this.#held = undefined
    this.#destination ??= destination
    this.throttleMs = 0
    for (const run of held) run()
  }

  release(fd: Fd): void {
    this.#destination?.release?.(fd)
  }

  #wrapFop(fop: PlainFop, inner: AnyFop): AnyFop {
    const modifies = MODIFYING_FOPS.has(fop) || fop === 'open'
    const run: AnyFop = (ctx, args) => {
      const held = this.#held
      if (held !== undefined) {
        return new Promise(resolve => held.push(() => resolve(run(ctx, args))))
      }
      if (this.#destination !== undefined && !this.#continuesListing(fop, args)) {
        return this.#forward(fop, ctx, args)
      }
      return modifies ? this.#change(fop, inner, ctx, args) : inner(ctx, args)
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

  /** A change is recorded when it is complete, so one that began before the move is not missed. */
  async #change(fop: PlainFop, inner: AnyFop, ctx: Ctx, args: never): Promise<Reply<FopName>> {
    let reply: Reply<FopName> | undefined
    const early = this.recorder && changesOf(fop, args)
    if (this.recorder !== undefined && early !== undefined && 'loc' in early)
      recordChange(this.#brick, this.recorder.pending, fop, early)
    this.changing += 1
    try {
      reply = await inner(ctx, args)
      return reply
    } finally {
      this.changing -= 1
      const change = this.recorder && changesOf(fop, args)
      if (this.recorder !== undefined && change !== undefined)
        recordChange(this.#brick, this.recorder.pending, fop, change, reply)
    }
  }

  async #forward(fop: FopName, ctx: Ctx, args: never): Promise<Reply<FopName>> {
    this.forwarding += 1
    try {
      return await ((this.#destination as Xlator)[fop] as AnyFop)(ctx, args)
    } finally {
      this.forwarding -= 1
      this.forwardedAt = this.#brick.self.env.clock.monotonic()
    }
  }
}
