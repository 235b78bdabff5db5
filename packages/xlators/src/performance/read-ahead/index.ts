/**
 * performance/read-ahead: prefetches during sequential reads, so that brick and reader work in
 * parallel. Loaded only if `performance.read-ahead` is on. It mainly helps the client library,
 * since the kernel reads ahead for a mount.
 *
 * Prefetched data is served once, to the same fd, within one second. A local change or an upcall
 * discards it.
 *
 * Source: xlators/performance/read-ahead/src/read-ahead.c.
 */

import {
  type Ctx,
  defineXlator,
  type FopArgs,
  type GraphEvent,
  type Iatt,
  type Inode,
  layered,
  OpenFlag,
  READ_AHEAD_MS_MAX,
  type Reply,
  type Subvolume,
  takesLock,
  type Xlator,
  type XlatorSelf,
} from '@ashlar/core'
import { contentChanges } from '../content-changes.ts'
import { passingAttributes } from '../passing-attributes.ts'
import { readAheadOptions } from './options.ts'
import { type Block, join, type Part, Window } from './window.ts'

type Self = XlatorSelf<typeof readAheadOptions>

/**
 * The options assume GlusterFS's largest FUSE request, 128 KiB. Ashlar's is 1 MiB, so pages are
 * scaled to hold the same number of requests.
 */
const REQUEST_SCALE = 8

class ReadAhead implements Xlator {
  readonly #self: Self
  readonly #child: Subvolume
  readonly #windows
  /** Changes of an inode that are under way. */
  readonly #changes
  /** The latest attributes passed up for each open file. */
  readonly #latest
  #hits = 0
  #asked = 0

  constructor(self: Self) {
    this.#self = self
    this.#child = self.child
    this.#windows = self.contextKey<Window>()
    this.#changes = self.contextKey<number>()
    this.#latest = self.contextKey<Iatt>()
  }

  layered(): Xlator {
    return layered<Xlator>(
      this,
      contentChanges(this.#child, (inode, change) => this.#changing(inode, change)),
      passingAttributes(this.#self, (inode, stat) => {
        if (inode.fds.size > 0) this.#latest.set(inode, stat)
      }),
    )
  }

  dump(): Readonly<Record<string, unknown>> {
    return { blocksAsked: this.#asked, blocksUsed: this.#hits }
  }

  notify(event: GraphEvent): void {
    if (event.kind === 'cache-invalidation') {
      const inode = this.#self.inodes.find(event.change.gfid)
      if (inode !== undefined) this.#drop(inode)
    }
    this.#self.notify(event)
  }

  async readv(ctx: Ctx, args: FopArgs['readv']): Promise<Reply<'readv'>> {
    if (!this.#serves(args)) return this.#child.readv(ctx, args)
    const { fd, offset, size } = args
    const end = offset + size
    const window = this.#windows.obtain(fd, () => new Window())
    if (offset !== window.expected) window.reset()
    else window.blocksWanted = Math.min(this.#self.options['page-count'], window.blocksWanted + 1)
    window.expected = end
    const oldest = this.#self.env.clock.monotonic() - READ_AHEAD_MS_MAX
    if (window.blocks.some(block => block.askedAt < oldest)) window.blocks = []
    const blocks = window.take(offset, end)
    const covered = blocks.at(-1)
    const next = covered === undefined ? offset : covered.offset + covered.size
    const rest =
      next < end ? this.#child.readv(ctx, { ...args, offset: next, size: end - next }) : undefined
    this.#extend(ctx, args, window, end)
    if (blocks.length === 0) {
      const reply = (await rest) as Reply<'readv'>
      if (reply.ok && reply.eof) window.ended = true
      return reply
    }
    this.#hits += blocks.length
    const asked = rest === undefined ? blocks : [...blocks, { offset: next, reply: rest }]
    const reply = await this.#joined(fd.inode, asked, offset, end)
    // A block failed or the file changed meanwhile: read directly.
    return reply ?? this.#child.readv(ctx, args)
  }

  /** A new lock holder must see the previous holder's writes, so drop the prefetched data. */
  async lk(ctx: Ctx, args: FopArgs['lk']): Promise<Reply<'lk'>> {
    const reply = await this.#child.lk(ctx, args)
    if (reply.ok && takesLock(args)) this.#drop(args.fd.inode)
    return reply
  }

  #serves({ fd, flags, size, xdata }: FopArgs['readv']): boolean {
    if (this.#self.options['pass-through'] || xdata !== undefined || size === 0) return false
    if ((this.#changes.get(fd.inode) ?? 0) > 0) return false
    return ((fd.flags | flags) & OpenFlag.DIRECT) === 0
  }

  /** Prefetches blocks until the window is full. */
  #extend(ctx: Ctx, args: FopArgs['readv'], window: Window, end: number): void {
    const size = this.#self.options['page-size'] * REQUEST_SCALE
    const askedAt = this.#self.env.clock.monotonic()
    while (!window.ended && window.blocks.length < window.blocksWanted) {
      const offset = window.aheadOf(end)
      this.#asked += 1
      const { fd, flags } = args
      fd.ref()
      const reply = this.#child.readv(ctx, { fd, size, offset, flags }).then(answer => {
        fd.unref()
        if (!answer.ok || answer.eof || answer.data.length < size) window.ended = true
        return answer
      })
      window.blocks.push({ offset, size, askedAt, reply })
    }
  }

  async #joined(
    inode: Inode,
    asked: readonly Pick<Block, 'offset' | 'reply'>[],
    offset: number,
    end: number,
  ): Promise<Reply<'readv'> | undefined> {
    const parts: Part[] = []
    for (const part of asked) {
      const reply = await part.reply
      if (!reply.ok) return undefined
      if (!isOf(reply.stat, this.#latest.get(inode))) {
        this.#latest.set(inode, undefined)
        return undefined
      }
      parts.push({ offset: part.offset, reply })
    }
    return join(parts, offset, end)
  }

  #drop(inode: Inode): void {
    for (const fd of inode.fds) this.#windows.get(fd)?.reset()
  }

  /** Runs a change of a file, discarding data prefetched before or during it. */
  async #changing<R>(inode: Inode, change: () => Promise<R>): Promise<R> {
    this.#changes.set(inode, (this.#changes.get(inode) ?? 0) + 1)
    this.#drop(inode)
    const reply = await change()
    this.#changes.set(inode, (this.#changes.get(inode) ?? 1) - 1)
    this.#drop(inode)
    return reply
  }
}

/** True if data read with `stat` is consistent with the `latest` attributes passed up. */
function isOf(stat: Iatt, latest: Iatt | undefined): boolean {
  if (latest === undefined || stat.isEmpty) return true
  const sameMtime = stat.mtime === latest.mtime && stat.mtimeNsec === latest.mtimeNsec
  return sameMtime && stat.ctime === latest.ctime && stat.ctimeNsec === latest.ctimeNsec
}

export const readAhead = defineXlator({
  type: 'performance/read-ahead',
  options: readAheadOptions,
  create: self => new ReadAhead(self).layered(),
})
