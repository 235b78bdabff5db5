/**
 * Pace: the rate of a refill, and the time that the rest will take. Files and bytes both cost time, in
 * a ratio that depends on the hardware. It does no I/O.
 */

export interface Amount {
  readonly files: number
  readonly bytes: number
}

interface Sample extends Amount {
  readonly seconds: number
}

const SAMPLES_MAX = 300
const RATE_SECONDS = 60
const STALLED_SECONDS = 60
/** An estimate needs this many intervals. */
const INTERVALS_MIN = 3
/** The bytes that may take as long as one file. Seek times and slow networks mark the two ends. */
const FILE_COSTS = [32, 45, 64, 90, 128, 180, 256, 360, 512].map(kib => kib * 1024)
/** A cost stays possible unless it fits the samples worse than the best one by this factor. */
const MISFIT_MAX = 1.25
/** The possible costs may give times that differ by this factor. Their mean is then within two. */
const SPREAD_MAX = 4

export class Pace {
  #samples: Sample[] = []
  /** The time of the last progress, or of the first sample. */
  #movedAt = Number.POSITIVE_INFINITY

  /**
   * `seconds` is monotonic. The samples start afresh after a stall, and after a crash of the brick,
   * which then reports less than before.
   */
  add(seconds: number, { files, bytes }: Amount): void {
    const last = this.#samples.at(-1)
    if (last !== undefined && (files < last.files || bytes < last.bytes)) this.#samples = []
    if (files !== last?.files || bytes !== last.bytes) {
      if (this.isStalled(seconds)) this.#samples = this.#samples.slice(-1)
      this.#movedAt = seconds
    }
    // The wait for the first file says nothing about the pace.
    if (files === 0) this.#samples = []
    this.#samples = [...this.#samples.slice(1 - SAMPLES_MAX), { seconds, files, bytes }]
  }

  isStalled(seconds: number): boolean {
    return seconds - this.#movedAt >= STALLED_SECONDS
  }

  /** A second, over the last minute. Undefined before the second sample. */
  get rate(): Amount | undefined {
    const last = this.#samples.at(-1)
    const first = this.#samples.find(
      ({ seconds }) => (last?.seconds ?? 0) - seconds <= RATE_SECONDS,
    )
    if (last === undefined || first === undefined || first === last) return undefined
    const { seconds, files, bytes } = between(first, last)
    return { files: files / seconds, bytes: bytes / seconds }
  }

  /** Undefined if the samples allow very different times, or show no progress. */
  secondsFor(left: Amount): number | undefined {
    const samples = this.#samples
    const intervals = samples.slice(1).map((sample, n) => between(samples[n] as Sample, sample))
    const busy = intervals.filter(({ files, bytes }) => files + bytes > 0)
    if (busy.length < INTERVALS_MIN) return undefined
    const fits = FILE_COSTS.map(cost => fit(intervals, cost, left))
    const best = Math.min(...fits.map(({ misfit }) => misfit))
    const times = fits.filter(({ misfit }) => misfit <= best * MISFIT_MAX).map(each => each.seconds)
    const [least, most] = [Math.min(...times), Math.max(...times)]
    return most > least * SPREAD_MAX ? undefined : Math.sqrt(least * most)
  }
}

function between(from: Sample, to: Sample): Sample {
  return {
    seconds: to.seconds - from.seconds,
    files: to.files - from.files,
    bytes: to.bytes - from.bytes,
  }
}

/** The time for `left` if a file costs as much as `cost` bytes, and how badly that explains the intervals. */
function fit(
  intervals: readonly Sample[],
  cost: number,
  left: Amount,
): { seconds: number; misfit: number } {
  const work = ({ files, bytes }: Amount): number => files + bytes / cost
  const sum = (of: (interval: Sample) => number): number =>
    intervals.reduce((total, interval) => total + of(interval), 0)
  const total = sum(({ seconds }) => seconds)
  const secondsEach = total / sum(work)
  // A floor, so that costs which explain a steady pace equally well all stay possible.
  const noise = (0.1 * total) ** 2 / intervals.length
  const misfit = noise + sum(interval => (work(interval) * secondsEach - interval.seconds) ** 2)
  return { seconds: work(left) * secondsEach, misfit }
}
