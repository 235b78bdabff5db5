/** Scrubber: verifies every signed file of the brick and its snapshots, and puts those that fail into quarantine. */

import { forEachConcurrently, type Gfid, gfidText, haltOnAssertion, parseGfid } from '@ashlar/core'
import type { Verification } from '@ashlar/formats'
import type { BitrotParts } from './parts.ts'
import type { BitrotSettings } from './protocol.ts'
import { SnapshotScrub } from './snapshot-scrub.ts'
import { NO_COUNTS } from './state.ts'

/** Files between two checkpoints. With large files, a checkpoint follows every few of them. */
const GROUP_FILES = 64
const GROUP_BYTES = 2 ** 30

export class Scrubber {
  readonly #parts: BitrotParts

  constructor(parts: BitrotParts) {
    this.#parts = parts
  }

  get running(): boolean {
    return this.#parts.state.data.scrubbing !== null
  }

  begin(): void {
    if (this.running) return
    const { state, quarantine } = this.#parts
    Object.assign(state.data, { scrubbing: '', scheduledFrom: this.#now, counts: { ...NO_COUNTS } })
    state.save()
    quarantine.retryAll()
  }

  /** Begins a scrub when one is due. A start in the future is left from a wrong clock. */
  tick({ scrubSeconds, paused }: BitrotSettings): void {
    const { state } = this.#parts
    const from = state.data.scheduledFrom
    if (from === null || from > this.#now) {
      state.data.scheduledFrom = this.#now
      state.save()
    } else if (!paused && this.#now - from >= scrubSeconds) this.begin()
  }

  /** Scrubs one page of handles. Returns false if there was nothing to do. */
  async step(settings: BitrotSettings, stopped: () => boolean): Promise<boolean> {
    const { state, brick } = this.#parts
    const { data } = state
    const { clock, log } = brick.self.env
    if (data.scrubbing === null || stopped()) return false
    let since = clock.monotonic()
    using snapshots = new SnapshotScrub(this.#parts)
    const page = await snapshots.pageAfter(parseGfid(data.scrubbing))
    if (page.length === 0) {
      data.scrubbing = null
      data.last = { ended: this.#now, seconds: data.counts.seconds }
      state.save()
      log.info('the scrub has ended', { ...data.counts })
    }
    while (page.length > 0) {
      const { done, ...found } = await this.#scrubGroup(
        page.slice(0, GROUP_FILES),
        snapshots,
        settings,
        stopped,
      )
      // The group is scrubbed again, so it is not counted.
      if (stopped()) break
      const { counts } = data
      counts.files += found.files
      counts.bytes += found.bytes
      counts.skipped += found.skipped
      counts.errors += found.known
      counts.seconds += (clock.monotonic() - since) / 1000
      since = clock.monotonic()
      data.scrubbing = gfidText(page.splice(0, done).at(-1) as Gfid)
      if (page.length === 0 || found.bytes >= GROUP_BYTES) state.save()
    }
    return true
  }

  get #now(): number {
    return this.#parts.brick.self.env.clock.wall().sec
  }

  /** Scrubs the first `done` of the gfids. `known` counts those that were marked already. */
  async #scrubGroup(
    gfids: readonly Gfid[],
    snapshots: SnapshotScrub,
    settings: BitrotSettings,
    stopped: () => boolean,
  ): Promise<Record<'done' | 'files' | 'bytes' | 'skipped' | 'known', number>> {
    const { signatures, quarantine, brick } = this.#parts
    const { env } = brick.self
    const found = { done: 0, files: 0, bytes: 0, skipped: 0, known: 0 }
    await forEachConcurrently(gfids, settings.scrubFiles, async gfid => {
      if (stopped() || found.bytes >= GROUP_BYTES) return
      found.done += 1
      const bytes = await snapshots.verify(gfid, stopped)
      found.bytes += bytes
      try {
        const wasMarked = quarantine.adopt(gfid)
        const judge = (verification: Verification): void => quarantine.judge(gfid, verification)
        const result = await signatures.verify(gfid, { stopped, judge })
        if (wasMarked && quarantine.isMarked(gfid)) return void (found.known += 1)
        if (result === undefined || stopped()) return
        found[result.verdict === 'unsigned' ? 'skipped' : 'files'] += 1
        found.bytes += result.bytes
        if (result.verdict === 'unsigned') signatures.requestSigning(gfid)
      } catch (error) {
        haltOnAssertion(env, error)
        found.skipped += 1
        env.log.error('a file cannot be scrubbed', { gfid: gfidText(gfid), reason: String(error) })
      }
    })
    return found
  }
}
