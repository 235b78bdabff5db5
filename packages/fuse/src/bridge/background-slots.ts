/**
 * BackgroundSlots: gives the kernel another slot for each request that waits for a brick.
 *
 * Read-ahead, asynchronous I/O, write-back and releases of all files share `max_background` slots, and keep one until
 * their reply. A high fixed limit would also let a healthy mount queue that many large writes in this process.
 */

import { BRICK_WAIT_TICK_MS, delay } from '@ashlar/core'
import { Opcode } from '../protocol/constants.ts'
import { READ_IN } from '../protocol/table.ts'
import type { Request } from './request.ts'
import type { BridgeState } from './state.ts'

/** Limits on the waiting requests whose slots are replaced, and on their data. */
const EXTRA_SLOTS_MAX = 1024
const EXTRA_BYTES_MAX = 256 * 1024 * 1024
/** The pause after the limits could not be changed. */
const REFUSED_MS = 60_000

export class BackgroundSlots {
  readonly #state: BridgeState
  /** The running requests that may have a slot, oldest first, with their bytes. */
  readonly #requests = new Map<Request, number>()
  #isAdjusting = false
  #isRefused = false

  constructor(state: BridgeState) {
    this.#state = state
  }

  /** Call while the request's buffer is valid. */
  begin(request: Request): void {
    const { opcode, end } = request
    if (opcode === Opcode.READ) this.#requests.set(request, request.head(READ_IN).size)
    else if (opcode === Opcode.WRITE || opcode === Opcode.RELEASE) this.#requests.set(request, end)
  }

  end(request: Request): void {
    this.#requests.delete(request)
  }

  /** Call while a fop waits for a brick. It goes on until the limits are those of the options again. */
  async adjust(): Promise<void> {
    if (this.#isAdjusting || this.#isRefused) return
    const { device, env, options } = this.#state
    this.#isAdjusting = true
    try {
      for (let extra = 0, wanted = this.#wanted(); extra + wanted > 0; wanted = this.#wanted()) {
        if (wanted !== extra)
          await device.setBackgroundLimits({
            slots: options.backgroundQueueLength + wanted,
            congestion: options.congestionThreshold + wanted,
          })
        extra = wanted
        await delay(env.clock, BRICK_WAIT_TICK_MS)
      }
    } catch (error) {
      this.#isRefused = true
      env.clock.after(REFUSED_MS, () => (this.#isRefused = false))
      env.log.warning('without fusectl, requests that wait for a brick can block other files', {
        reason: (error as Error).message,
      })
    }
    this.#isAdjusting = false
  }

  #wanted(): number {
    const { env, graph } = this.#state
    if (!graph.info.brickWaits.isActive) return 0
    const overdue = env.clock.monotonic() - BRICK_WAIT_TICK_MS
    let [count, bytes] = [0, 0]
    for (const [{ receivedAt }, size] of this.#requests) {
      bytes += size
      if (receivedAt > overdue || bytes > EXTRA_BYTES_MAX || count === EXTRA_SLOTS_MAX) break
      count += 1
    }
    return count
  }
}
