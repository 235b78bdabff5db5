/**
 * ListingPrefetch: prefetches readdirp pages, so that the next subvolume and the next pages are read
 * while the reader processes the current page.
 *
 * After any change through this client, a page's attributes may be older than those that the reader
 * already has. Such a page is discarded, and prefetching stops for that fd: a reader that changes
 * the directory would discard the next pages too.
 */

import {
  type Clock,
  type ContextKey,
  type Fd,
  PREFETCHED_PAGE_MS_MAX,
  type Reply,
  type Subvolume,
} from '@ashlar/core'

/**
 * Prefetched pages for each subvolume: enough to keep its brick busy, and little to discard in a
 * large directory.
 */
const PAGES_MAX = 4

export type RequestPage = (child: Subvolume, offset: bigint) => Promise<Reply<'readdirp'>>

interface Page {
  readonly offset: bigint
  readonly size: number
  readonly reply: Promise<Reply<'readdirp'>>
  /** The reply, once it has arrived. */
  received?: Reply<'readdirp'>
  readonly askedAt: number
  /** The value of `changes` when the page was requested. */
  readonly changes: number
  /** The reader is still far from this page, so the pages after it are not requested yet. */
  distant: boolean
}

interface FdState {
  /** The consecutive pages of each subvolume, the next one first. */
  readonly pages: Map<Subvolume, Page[]>
  off: boolean
}

export class ListingPrefetch {
  /** Incremented at the start and at the end of every modifying fop. */
  changes = 0
  readonly #clock: Clock
  readonly #fds: ContextKey<FdState>

  constructor(clock: Clock, fds: ContextKey<FdState>) {
    this.#clock = clock
    this.#fds = fds
  }

  /** Prefetches a page, and then the pages after it. */
  ask(fd: Fd, child: Subvolume, page: { offset: bigint; size: number }, ask: RequestPage): void {
    const state = this.#stateOf(fd)
    const known = state.pages.get(child)?.find(each => each.offset === page.offset)
    if (known !== undefined) {
      known.distant = false
      this.#prefetchNext(fd, state, child, ask)
    } else {
      state.pages.set(child, [])
      this.#add(fd, state, child, page, ask)
    }
  }

  /** Prefetches only the first page of a subvolume, unless that has been requested. */
  askFirst(fd: Fd, child: Subvolume, size: number, ask: RequestPage): void {
    const state = this.#stateOf(fd)
    if (state.pages.has(child)) return
    const pages: Page[] = []
    state.pages.set(child, pages)
    this.#add(fd, state, child, { offset: 0n, size }, ask)
    for (const page of pages) page.distant = true
  }

  /** Records that a subvolume has nothing to show after `offset`, which saves a request for it. */
  ended(fd: Fd, child: Subvolume, page: { offset: bigint; size: number }): void {
    const received: Reply<'readdirp'> = { ok: true, entries: [], eof: true }
    const reply = Promise.resolve(received)
    const askedAt = this.#clock.monotonic()
    const end = { ...page, reply, received, askedAt, changes: this.changes, distant: false }
    this.#stateOf(fd).pages.set(child, [end])
  }

  /** Discards the pages of an earlier listing on this fd. */
  rewind(fd: Fd): void {
    this.#fds.get(fd)?.pages.clear()
  }

  /** Returns a prefetched page, if there is one and it is still valid. */
  take(
    fd: Fd,
    child: Subvolume,
    page: { offset: bigint; size: number },
  ): Promise<Reply<'readdirp'>> | undefined {
    const state = this.#fds.get(fd)
    const pages = state?.pages.get(child)
    if (state === undefined || pages === undefined) return undefined
    const at = pages.findIndex(each => each.offset === page.offset)
    const found = pages[at]
    // The reader has moved to another offset, or the page has expired.
    if (found === undefined || found.size !== page.size || !this.#isFresh(found)) {
      state.pages.delete(child)
      return undefined
    }
    if (found.changes !== this.changes) {
      state.off = true
      state.pages.clear()
      return undefined
    }
    pages.splice(0, at + 1)
    const { askedAt, reply } = found
    return reply.then(received => (received.ok ? { ...received, askedAt } : received))
  }

  #stateOf(fd: Fd): FdState {
    return this.#fds.obtain(fd, () => ({ pages: new Map(), off: false }))
  }

  #isFresh(page: Page): boolean {
    return this.#clock.monotonic() - page.askedAt <= PREFETCHED_PAGE_MS_MAX
  }

  #add(
    fd: Fd,
    state: FdState,
    child: Subvolume,
    page: { offset: bigint; size: number },
    ask: RequestPage,
  ): void {
    if (state.off || fd.references === 0) return
    const held = fd.ref()
    const added: Page = {
      ...page,
      reply: ask(child, page.offset),
      askedAt: this.#clock.monotonic(),
      changes: this.changes,
      distant: false,
    }
    state.pages.get(child)?.push(added)
    void added.reply.then(received => {
      added.received = received
      if (fd.references > 1 && !added.distant) this.#prefetchNext(fd, state, child, ask)
      held.unref()
    })
  }

  /**
   * Requests the page after the last one, once its offset is known and while the reader keeps up.
   */
  #prefetchNext(fd: Fd, state: FdState, child: Subvolume, ask: RequestPage): void {
    const pages = state.pages.get(child)
    const last = pages?.at(-1)
    if (pages === undefined || last?.received?.ok !== true || pages.length >= PAGES_MAX) return
    const offset = last.received.entries.at(-1)?.offset
    if (last.received.eof || offset === undefined || !this.#isFresh(last)) return
    this.#add(fd, state, child, { offset, size: last.size }, ask)
  }
}
