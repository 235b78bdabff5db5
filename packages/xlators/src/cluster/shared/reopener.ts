/**
 * Reopener: keeps a client's files open on every brick of their set. A brick that lacks a descriptor frees the file with
 * its last name, and only the descriptor's owner knows that the file is still needed.
 */

import {
  Backoff,
  type Ctx,
  type Fd,
  forEachConcurrently,
  type Layer,
  NULL_GFID,
  onBug,
  S_IFREG,
  type Timer,
  wrapFops,
} from '@ashlar/core'
import { type ChildMask, NO_CHILDREN, where } from '@ashlar/formats'
import type { ChildSet } from './child-set.ts'
import { createOnSinks, findNameless, type NamelessRules } from './heal/nameless.ts'

/** The pause between two passes doubles. Its limit is well below the time for which a brick awaits a client. */
const PAUSE_FIRST_MS = 500
const PAUSE_MAX_MS = 30_000
const PARALLEL_FILES = 16

export class Reopener {
  readonly #set: ChildSet
  readonly #rules: NamelessRules
  /** With the caller of each open. */
  readonly #fds = new Map<Fd, Ctx>()
  /** Those that a brick which is up may lack. */
  readonly #due = new Set<Fd>()
  #timer: Timer | undefined
  readonly #backoff = new Backoff(PAUSE_FIRST_MS, PAUSE_MAX_MS)
  #pauseMs = 0

  constructor(set: ChildSet, rules: NamelessRules) {
    this.#set = set
    this.#rules = rules
    for (const child of set.children) child.fdLink?.track(this.#fds)
  }

  readonly layer: Layer = inner => ({
    ...wrapFops<{ readonly fd: Fd }>(inner, ['open', 'create'], call => async (ctx, args) => {
      const reply = await call(ctx, args)
      if (reply.ok && ctx.pid >= 0) {
        this.#fds.set(args.fd, ctx)
        this.#check(args.fd)
      }
      return reply
    }),
    release: fd => {
      this.#fds.delete(fd)
      this.#due.delete(fd)
      inner.release?.(fd)
    },
    stop: () => {
      this.#fds.clear()
      this.#timer?.cancel()
      return inner.stop?.()
    },
  })

  brickUp(): void {
    for (const fd of this.#fds.keys()) this.#check(fd)
  }

  /** A replica that has been healed since the last pass may now be needed for the quorum. */
  brickDown(): void {
    if (this.#due.size > 0) this.#beginPass()
  }

  #lacking(fd: Fd): ChildMask {
    const set = this.#set
    return set.up & where(set.count, index => set.child(index).fdLink?.lacks(fd) === true)
  }

  #check(fd: Fd): void {
    if (this.#lacking(fd) === NO_CHILDREN) return
    this.#due.add(fd)
    if (this.#timer !== undefined && this.#pauseMs === PAUSE_FIRST_MS) return
    this.#backoff.reset()
    this.#schedule()
  }

  #schedule(): void {
    this.#pauseMs = this.#backoff.next()
    this.#timer?.cancel()
    this.#timer = this.#set.env.clock.after(this.#pauseMs, () => this.#beginPass())
  }

  #beginPass(): void {
    this.#timer?.cancel()
    this.#timer = undefined
    this.#pass().catch(onBug(this.#set.env, 'reopening files'))
  }

  async #pass(): Promise<void> {
    const fds = [...this.#due]
    this.#due.clear()
    await forEachConcurrently(fds, PARALLEL_FILES, async fd => {
      if ((await this.#reopen(fd)) === 'missing' && this.#fds.has(fd)) this.#due.add(fd)
    })
    if (this.#due.size > 0 && this.#timer === undefined) this.#schedule()
  }

  /** Begins the heal of a nameless file that a brick lacks. */
  async #reopen(fd: Fd): Promise<'missing' | undefined> {
    const set = this.#set
    const opener = this.#fds.get(fd)
    if (opener === undefined) return undefined
    await set.onAll(this.#lacking(fd), async child => child.fdLink?.open(opener, fd))
    // No heal can restore a file that every brick lacks.
    if (!this.#fds.has(fd) || [NO_CHILDREN, set.all].includes(this.#lacking(fd))) return undefined
    // The inode gets its gfid when the create returns, which a translator above may delay.
    if (fd.inode.gfid === NULL_GFID) return 'missing'
    await set.withInode(fd.inode.gfid, S_IFREG, async inode => {
      const found = await findNameless(set, inode)
      // The next pass repeats a step that has failed.
      if (found?.isHealable === true && found.sinks !== NO_CHILDREN)
        await createOnSinks(set, this.#rules, inode, found)
    })
    return 'missing'
  }
}
