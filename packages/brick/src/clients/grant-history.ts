/** GrantHistory: the ranges of each file on which POSIX locks have been granted, and when. It errs towards more. */

import { exceeds, type Gfid, type Limited } from '@ashlar/core'

export interface LockedRange {
  readonly start: bigint
  /** Inclusive. */
  readonly end: bigint
  readonly write: boolean
}

/** Encloses all grants of one type. `serial` is that of the last. */
interface Span extends LockedRange {
  readonly serial: number
}

export class GrantHistory {
  /** Counts the grants. */
  serial = 0
  /** In the order of their last grant. */
  readonly #files = new Map<Gfid, readonly Span[]>()
  /** Grants up to this serial number may have been forgotten. */
  #forgotten = 0
  readonly #env: Limited

  constructor(env: Limited) {
    this.#env = env
  }

  add(gfid: Gfid, { start, end, write }: LockedRange): void {
    const spans = this.#files.get(gfid) ?? []
    const before = spans.find(span => span.write === write) ?? { start, end }
    const span = {
      start: before.start < start ? before.start : start,
      end: before.end > end ? before.end : end,
      write,
      serial: ++this.serial,
    }
    this.#files.delete(gfid)
    this.#files.set(gfid, [span, ...spans.filter(other => other.write !== write)])
    if (!exceeds(this.#env, 'grantHistoryFiles', this.#files.size)) return
    const [oldest, [last]] = this.#files.entries().next().value as [Gfid, [Span]]
    this.#forgotten = last.serial
    this.#files.delete(oldest)
  }

  /** True unless it is certain that no grant after `serial` conflicts with `lock`. */
  mayConflict(serial: number, gfid: Gfid, lock: LockedRange): boolean {
    const conflicts = (span: Span): boolean =>
      span.serial > serial &&
      (span.write || lock.write) &&
      span.start <= lock.end &&
      lock.start <= span.end
    return this.#forgotten > serial || this.#files.get(gfid)?.some(conflicts) === true
  }

  clear(): void {
    this.#files.clear()
    this.#forgotten = this.serial
  }
}
