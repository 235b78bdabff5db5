/** HealProgress: the bytes that running heals have reported as left, for `heal info` on any server. */

import type { Clock, ContextKey, Inode, XlatorSelf } from '@ashlar/core'
import { HEAL_PROGRESS_MS } from '@ashlar/formats'

/** A heal that has been silent for so long has been interrupted. */
const REPORT_KEPT_MS = 10 * HEAL_PROGRESS_MS

interface Report {
  readonly bytesLeft: number
  readonly at: number
}

export class HealProgress {
  readonly #clock: Clock
  readonly #reports: ContextKey<Report>

  constructor(self: Pick<XlatorSelf, 'env' | 'contextKey'>) {
    this.#clock = self.env.clock
    this.#reports = self.contextKey<Report>()
  }

  report(inode: Inode, bytesLeft: number | undefined): void {
    this.#reports.set(
      inode,
      bytesLeft === undefined ? undefined : { bytesLeft, at: this.#clock.monotonic() },
    )
  }

  bytesLeft(inode: Inode): number | undefined {
    const report = this.#reports.get(inode)
    return report && this.#clock.monotonic() - report.at < REPORT_KEPT_MS
      ? report.bytesLeft
      : undefined
  }
}
