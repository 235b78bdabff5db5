/**
 * ListingAhead: prefetches readdirp pages, so that the next subvolume and the next pages are read
 * while the reader processes the current page.
 *
 * After any change through this client, a page's attributes may be older than those that the reader
 * already has. Such a page is discarded, and prefetching stops for that fd: a reader that changes
 * the directory would discard the next pages too.
 */

import type { Clock, ContextKey, Fd, Reply, Subvolume } from '@ashlar/core'

/** An older page is requested again, because other clients change files too. */
const AGE_MS_MAX = 500
/**
 * Prefetched pages for each subvolume: enough to keep its brick busy, and little to discard in a
 * large directory.
 */
const PIECES_MAX = 4

export type AskPiece = (child: Subvolume, offset: bigint) => Promise<Reply<'readdirp'>>

interface Piece {
  readonly offset: bigint
  readonly size: number
  readonly reply: Promise<Reply<'readdirp'>>
  /** The reply, once it has arrived. */
  told?: Reply<'readdirp'>
  readonly askedAt: number
  /** The value of `changes` when the page was requested. */
  readonly changes: number
}

interface FdState {
  /** The consecutive pages of each subvolume, the next one first. */
  readonly pieces: Map<Subvolume, Piece[]>
  off: boolean
}

export class ListingAhead {
  /** Incremented at the start and at the end of every modifying fop. */
  changes = 0
  readonly #clock: Clock
  readonly #fds: ContextKey<FdState>

  constructor(clock: Clock, fds: ContextKey<FdState>) {
    this.#clock = clock
    this.#fds = fds
  }

  /** Prefetches a page, and then the pages after it. */
  ask(fd: Fd, child: Subvolume, piece: { offset: bigint; size: number }, ask: AskPiece): void {
    const state = this.#fds.obtain(fd, () => ({ pieces: new Map(), off: false }))
    const known = state.pieces.get(child)
    if (known?.some(each => each.offset === piece.offset) === true) {
      this.#goOn(fd, state, child, ask)
    } else {
      state.pieces.set(child, [])
      this.#add(fd, state, child, piece, ask)
    }
  }

  /** Returns a prefetched page, if there is one and it is still valid. */
  take(
    fd: Fd,
    child: Subvolume,
    piece: { offset: bigint; size: number },
  ): Promise<Reply<'readdirp'>> | undefined {
    const state = this.#fds.get(fd)
    const pieces = state?.pieces.get(child)
    if (state === undefined || pieces === undefined) return undefined
    const at = pieces.findIndex(each => each.offset === piece.offset)
    const found = pieces[at]
    // The reader has moved to another offset, or the page has expired.
    if (found === undefined || found.size !== piece.size || !this.#isFresh(found)) {
      state.pieces.delete(child)
      return undefined
    }
    if (found.changes !== this.changes) {
      state.off = true
      state.pieces.clear()
      return undefined
    }
    pieces.splice(0, at + 1)
    const { askedAt, reply } = found
    return reply.then(told => (told.ok ? { ...told, askedAt } : told))
  }

  #isFresh(piece: Piece): boolean {
    return this.#clock.monotonic() - piece.askedAt <= AGE_MS_MAX
  }

  #add(
    fd: Fd,
    state: FdState,
    child: Subvolume,
    piece: { offset: bigint; size: number },
    ask: AskPiece,
  ): void {
    if (state.off || fd.references === 0) return
    const held = fd.ref()
    const added: Piece = {
      ...piece,
      reply: ask(child, piece.offset),
      askedAt: this.#clock.monotonic(),
      changes: this.changes,
    }
    state.pieces.get(child)?.push(added)
    void added.reply.then(told => {
      added.told = told
      if (fd.references > 1) this.#goOn(fd, state, child, ask)
      held.unref()
    })
  }

  /**
   * Requests the page after the last one, once its offset is known and while the reader keeps up.
   */
  #goOn(fd: Fd, state: FdState, child: Subvolume, ask: AskPiece): void {
    const pieces = state.pieces.get(child)
    const last = pieces?.at(-1)
    if (pieces === undefined || last?.told?.ok !== true || pieces.length >= PIECES_MAX) return
    const offset = last.told.entries.at(-1)?.offset
    if (last.told.eof || offset === undefined || !this.#isFresh(last)) return
    this.#add(fd, state, child, { offset, size: last.size }, ask)
  }
}
