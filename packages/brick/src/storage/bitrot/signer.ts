/**
 * Signer: signs the files that the journal names, once they have rested. Without a cursor it first
 * crawls the brick.
 */

import { forEachConcurrently, type Gfid, gfidText, haltOnAssertion, parseGfid } from '@ashlar/core'
import { handlesAfter } from '../handle-crawl.ts'
import type { BitrotParts } from './parts.ts'
import type { BitrotSettings } from './protocol.ts'

export const SIGNER = 'signer'
/** Each mark ends a batch of the journal, so a file in use gets about this many records while it waits. */
const MARKS_PER_WAIT = 8
/** Marks that wait while the signer is busy. Further ones are not taken. */
const MARKS_MAX = 1024

export class Signer {
  readonly #parts: BitrotParts
  /** Ends of the journal, with the monotonic times at which they were taken. */
  #marks: { readonly at: number; readonly position: number }[] = []

  constructor(parts: BitrotParts) {
    this.#parts = parts
  }

  /** Call about once a second, also while `step` runs. */
  tick({ signingSeconds }: BitrotSettings): void {
    const { journal, state, brick } = this.#parts
    if (journal.cursor(SIGNER) === undefined) {
      state.data.signing = ''
      state.save()
      this.#marks = []
      journal.subscribe(SIGNER)
    }
    const at = brick.self.env.clock.monotonic()
    const last = this.#marks.at(-1)
    if (last !== undefined && at - last.at < (signingSeconds * 1000) / MARKS_PER_WAIT) return
    const position = journal.closed()
    if (
      position > (last?.position ?? journal.cursor(SIGNER) ?? 0) &&
      this.#marks.length < MARKS_MAX
    )
      this.#marks.push({ at, position })
  }

  /** Signs one page of the journal and one of the crawl. Returns false if there was nothing to do. */
  async step(settings: BitrotSettings, stopped: () => boolean): Promise<boolean> {
    const followed = await this.#follow(settings, stopped)
    return (await this.#crawl(settings, stopped)) || followed
  }

  async #follow(settings: BitrotSettings, stopped: () => boolean): Promise<boolean> {
    const { journal, brick } = this.#parts
    const cursor = journal.cursor(SIGNER) ?? Number.POSITIVE_INFINITY
    this.#marks = this.#marks.filter(({ position }) => position > cursor)
    const rested = brick.self.env.clock.monotonic() - settings.signingSeconds * 1000
    const due = this.#marks.findLast(({ at }) => at <= rested)
    const page = due && journal.read(SIGNER, cursor, due.position)
    if (page === undefined) return false
    const changed = page.records.filter(({ kind }) => kind === 'range').map(({ gfid }) => gfid)
    await this.#sign([...new Set(changed)], settings, stopped)
    if (!stopped()) journal.advance(SIGNER, page.next)
    return true
  }

  async #crawl(settings: BitrotSettings, stopped: () => boolean): Promise<boolean> {
    const { state, brick } = this.#parts
    const after = state.data.signing
    if (after === null || stopped()) return false
    const page = await handlesAfter(brick, parseGfid(after))
    await this.#sign(page, settings, stopped)
    // `tick` starts the crawl again if the cursor was lost meanwhile.
    if (stopped() || state.data.signing !== after) return true
    const last = page.at(-1)
    state.data.signing = last === undefined ? null : gfidText(last)
    state.save()
    return true
  }

  /** A file that fails stays unsigned, and the next scrub requests it again. */
  #sign(gfids: readonly Gfid[], settings: BitrotSettings, stopped: () => boolean): Promise<void> {
    const { signatures, quarantine, brick } = this.#parts
    const { env } = brick.self
    return forEachConcurrently(gfids, settings.signerFiles, async gfid => {
      try {
        if (stopped() || quarantine.adopt(gfid)) return
        await signatures.sign(gfid, settings.signingSeconds * 1000, stopped)
      } catch (error) {
        haltOnAssertion(env, error)
        env.log.warning('a file cannot be signed', { gfid: gfidText(gfid), reason: String(error) })
      }
    })
  }
}
