/** Waits for a condition with a deadline. Tests use this instead of sleeping. */

import { setTimeout as pause } from 'node:timers/promises'

/** The deadline of a wait. It only ends a test that hangs: the simulator and the benchmarks judge latency. */
export const WAIT_MS = 120_000
/**
 * The deadline where a timer of the product would hide the fault by meeting the condition later, such as the
 * ping timeout or the expiry of the kernel's cache.
 */
export const BEFORE_FALLBACK_MS = 20_000

const POLL_MS_MIN = 25
const POLL_MS_MAX = 1000

/**
 * Resolves with the first result of `probe` that is neither false nor undefined. A probe that
 * throws is retried. Rejects after `ms`, with the condition and the last error.
 */
export async function until<T>(
  what: string,
  ms: number,
  probe: () => T | Promise<T>,
): Promise<Exclude<T, false | undefined>> {
  const deadline = performance.now() + ms
  let last: unknown
  for (;;) {
    const began = performance.now()
    try {
      const value = await probe()
      if (value !== false && value !== undefined) return value as Exclude<T, false | undefined>
      last = undefined
    } catch (error) {
      last = error
    }
    if (performance.now() > deadline) {
      throw new Error(`not within ${ms} ms: ${what}`, last === undefined ? {} : { cause: last })
    }
    // A probe that starts a program would otherwise take a whole core from the daemons that it waits for.
    await pause(Math.min(Math.max(performance.now() - began, POLL_MS_MIN), POLL_MS_MAX))
  }
}

/** Rejects when `work` takes longer than `ms`. */
export async function within<T>(what: string, ms: number, work: Promise<T>): Promise<T> {
  const controller = new AbortController()
  const late = pause(ms, undefined, { signal: controller.signal }).then(
    () => {
      throw new Error(`not within ${ms} ms: ${what}`)
    },
    () => new Promise<never>(() => undefined),
  )
  try {
    return await Promise.race([work, late])
  } finally {
    controller.abort()
  }
}
