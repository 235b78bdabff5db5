/**
 * The offsets of a directory that the snapshot daemon lists. A snapshot's own offsets use all their
 * bits, and the client's graph would overwrite some with its own. So entries are numbered instead.
 */

import type { DirentPlus, Failure, ReaddirpReply } from '@ashlar/core'

type Page = ReaddirpReply | Failure

export class Listing {
  /** The snapshot's offset after each number of entries. */
  readonly #offsets = [0n]

  /** An offset that this fd has not reached, as after a reconnect, is found by reading up to it. */
  async read(offset: bigint, readAt: (offset: bigint) => Promise<Page>): Promise<Page> {
    const wanted = Number(offset)
    for (;;) {
      const from = Math.max(0, Math.min(wanted, this.#offsets.length - 1))
      const page = await readAt(this.#offsets[from] as bigint)
      if (!page.ok) return page
      const entries = page.entries.map((entry, n): DirentPlus => {
        this.#offsets[from + n + 1] = entry.offset
        return { ...entry, offset: BigInt(from + n + 1) }
      })
      if (from + entries.length > wanted || page.eof || entries.length === 0)
        return { ok: true, entries: entries.slice(wanted - from), eof: page.eof }
    }
  }
}
