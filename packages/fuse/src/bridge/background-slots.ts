/**
 * BackgroundSlots: gives the kernel more slots while requests wait for a brick.
 *
 * Read-ahead, asynchronous I/O, write-back and releases of all files share `max_background` slots, and keep one until
 * their reply. A high fixed limit would also let a healthy mount queue that many large writes in this process.
 */

import { BRICK_WAIT_TICK_MS, delay } from '@ashlar/core'
import type { BackgroundLimits } from '../background-limits.ts'
import { MAX_REQUEST_BYTES } from '../device.ts'
import { Opcode } from '../protocol/constants.ts'
import { READ_IN } from '../protocol/table.ts'
import type { Request } from './request.ts'
import type { BridgeState } from './state.ts'

/** Limits on the waiting requests whose slots are replaced, and on their data. */
const EXTRA_SLOTS_MAX = 1024
const EXTRA_BYTES_MAX = 256 * 1024 * 1024
/** The pause after the limits could not be changed. */
const REFUSED_MS = 60_000
const NONE: BackgroundLimits = { slots: 0, congestion: 0 }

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
      for (
        let extra = NONE, wanted = this.#wanted();
        extra !== NONE || wanted !== NONE;
        wanted = this.#wanted()
      ) {
        if (wanted.slots !== extra.slots || wanted.congestion !== extra.congestion)
          await device.setBackgroundLimits({
            slots: options.backgroundQueueLength + wanted.slots,
            congestion: options.congestionThreshold + wanted.congestion,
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

  /** The additions to both limits. */
  #wanted(): BackgroundLimits {
    const { env, graph } = this.#state
    if (!graph.info.brickWaits.isActive) return NONE
    const overdue = env.clock.monotonic() - BRICK_WAIT_TICK_MS
    let [count, bytes] = [0, 0]
    for (const [{ receivedAt }, size] of this.#requests) {
      bytes += size
      if (receivedAt > overdue || bytes > EXTRA_BYTES_MAX || count === EXTRA_SLOTS_MAX) break
      count += 1
    }
    if (count === 0) return NONE
    // Requests that the kernel has queued count too, and a higher limit alone does not start them.
    const unseen = Math.max(0, Math.floor((EXTRA_BYTES_MAX - bytes) / MAX_REQUEST_BYTES))
    return { slots: Math.min(count + unseen, EXTRA_SLOTS_MAX), congestion: count }
  }
}
