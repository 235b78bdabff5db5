/**
 * Bounds V8's young generation, which is otherwise the largest part of a busy mount.
 * `--max-semi-space-size` works only on Node's command line, where V8 would reject the code caches for it.
 */

import { PerformanceObserver } from 'node:perf_hooks'
import { getHeapSpaceStatistics, setFlagsFromString } from 'node:v8'

/** The size of each of its two halves. */
const SEMI_SPACE_BYTES_MAX = 8 * 1024 ** 2
/** V8's own factor. */
const GROWTH = 2

/** Stops the growth at the limit, and allows it again when an idle time has shrunk the generation. */
export function boundYoungGeneration(): Disposable {
  let factor = GROWTH
  const adjust = (): void => {
    const young = getHeapSpaceStatistics().find(space => space.space_name === 'new_space')
    if (young === undefined) return
    const bytes = young.space_used_size + young.space_available_size
    const wanted = bytes * GROWTH > SEMI_SPACE_BYTES_MAX ? 1 : GROWTH
    if (wanted !== factor) setFlagsFromString(`--semi-space-growth-factor=${wanted}`)
    factor = wanted
  }
  const observer = new PerformanceObserver(adjust)
  observer.observe({ entryTypes: ['gc'] })
  adjust()
  return { [Symbol.dispose]: () => observer.disconnect() }
}
