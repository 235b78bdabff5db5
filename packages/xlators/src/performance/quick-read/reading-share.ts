/**
 * ReadingShare: a moving average of the share of looked-up files that are also read. Content is
 * prefetched with readdirp while most are. The window is short, so the first few files of a scan
 * decide, whatever ran before.
 */

/** Window of the average, in files. */
const WINDOW = 8
const WORTH = 0.5
/** This many wasted prefetches cost as much as one hit saves. */
const UNREAD_PER_READ = 8

export class ReadingShare {
  #share = 0
  /** Prefetch hits since the last call of `expired`. */
  #taken = 0

  /** From 0 to 1. */
  get share(): number {
    return this.#share
  }

  get isWorth(): boolean {
    return this.#share >= WORTH
  }

  lookedUp(): void {
    this.#share -= this.#share / WINDOW
  }

  read(): void {
    this.#share = Math.min(1, this.#share + 1 / WINDOW)
  }

  /** Records a prefetch hit. */
  took(): void {
    this.#taken += 1
  }

  /** Records prefetched files that expired unread. */
  expired(unread: number): void {
    if (unread > this.#taken * UNREAD_PER_READ) this.#share = 0
    this.#taken = 0
  }
}
