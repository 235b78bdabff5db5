/**
 * ListedContents: a short-lived cache of content prefetched by readdirp, for files that have not
 * been looked up yet.
 *
 * Content is dropped if this client changes the file during or after the readdirp.
 */

import { type Gfid, type Iatt, LISTED_CONTENT, type ReaddirpReply } from '@ashlar/core'

/** Size limit. The oldest content is evicted first. */
const BYTES_MAX = 32 * 1024 * 1024
/** What a file costs beside its content. */
const OVERHEAD_BYTES = 256

export interface ListedContent {
  readonly stat: Iatt
  readonly content: Buffer
  /** Monotonic time of the request to the brick. */
  readonly at: number
}

export class ListedContents {
  readonly #contents = new Map<Gfid, ListedContent>()
  #bytes = 0
  #listings = 0
  readonly #changed = new Set<Gfid>()

  /** Runs a readdirp and stores the content in its reply. */
  async during(
    list: () => Promise<ReaddirpReply | { readonly ok: false }>,
    now: number,
  ): Promise<void> {
    this.#listings += 1
    const reply = await list()
    this.#listings -= 1
    if (reply.ok) {
      for (const { stat, dict } of reply.entries) {
        const content = dict?.getBytes(LISTED_CONTENT)
        if (content === undefined) continue
        dict?.delete(LISTED_CONTENT)
        if (stat.isRegular && stat.size === content.length && !this.#changed.has(stat.gfid))
          this.#keep(stat.gfid, { stat, content, at: reply.askedAt ?? now })
      }
    }
    if (this.#listings === 0) this.#changed.clear()
  }

  /** Removes the content, and returns it if it was requested after `since`. */
  take(gfid: Gfid, since: number): ListedContent | undefined {
    const known = this.#contents.get(gfid)
    if (known === undefined) return undefined
    this.#drop(gfid, known)
    return known.at > since ? known : undefined
  }

  /** Invalidates the file's content, including any in a readdirp in flight. */
  changed(gfid: Gfid): void {
    if (this.#listings > 0) this.#changed.add(gfid)
    const known = this.#contents.get(gfid)
    if (known !== undefined) this.#drop(gfid, known)
  }

  /** Drops the content if it does not match these attributes. */
  compare(now: Iatt): void {
    const known = this.#contents.get(now.gfid)
    if (known === undefined) return
    if (!known.stat.hasVersionOf(now)) this.#drop(now.gfid, known)
  }

  /** Drops content requested before `since`. Returns the number of files dropped. */
  expire(since: number): number {
    let count = 0
    for (const [gfid, known] of this.#contents) {
      if (known.at > since) break
      this.#drop(gfid, known)
      count += 1
    }
    return count
  }

  get bytes(): number {
    return this.#bytes
  }

  get count(): number {
    return this.#contents.size
  }

  #keep(gfid: Gfid, listed: ListedContent): void {
    const before = this.#contents.get(gfid)
    if (before !== undefined) this.#drop(gfid, before)
    this.#contents.set(gfid, listed)
    this.#bytes += listed.content.length + OVERHEAD_BYTES
    for (const [oldest, known] of this.#contents) {
      if (this.#bytes <= BYTES_MAX) return
      this.#drop(oldest, known)
    }
  }

  #drop(gfid: Gfid, listed: ListedContent): void {
    this.#contents.delete(gfid)
    this.#bytes -= listed.content.length + OVERHEAD_BYTES
  }
}
