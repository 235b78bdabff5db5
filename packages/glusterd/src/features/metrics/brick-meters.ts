/** BrickMeters: reads the meters of this server's bricks over their control sockets. */

import type { MeterReading } from '@ashlar/xlators'
import type { Brick, Volume } from '../../model/volume/volume.ts'
import { callBrick } from '../../system/brick-call.ts'
import { withTimeLimit } from '../../system/time-limit.ts'
import { CommandContext } from '../shared/command-context.ts'

export interface MeteredBrick {
  readonly volume: Volume
  readonly brick: Brick
  readonly reading: MeterReading
  /** Monotonic time of the reading. */
  readonly at: number
}

export class BrickMeters {
  readonly #context: CommandContext
  /** Both by brick path. */
  readonly #latest = new Map<string, MeteredBrick>()
  readonly #inFlight = new Map<string, Promise<void>>()

  constructor(context: CommandContext) {
    this.#context = context
  }

  /**
   * The readings of the running bricks. A brick that does not reply within `waitMs` has its previous
   * reading, and a brick of GlusterFS has none.
   */
  async read(waitMs: number): Promise<MeteredBrick[]> {
    const { pool, portmap } = this.#context
    const running = pool.state
      .volumes()
      .flatMap(volume => pool.state.localBricks(volume).map(brick => ({ volume, brick })))
      .filter(({ brick }) => portmap.port(brick.path) !== undefined)
    const queries = running.map(({ volume, brick }) => this.#refresh(volume, brick))
    await withTimeLimit<unknown>(pool.env.clock, waitMs, Promise.all(queries), undefined)
    const paths = new Set(running.map(({ brick }) => brick.path))
    for (const path of this.#latest.keys()) if (!paths.has(path)) this.#latest.delete(path)
    return running.flatMap(({ brick }) => this.#latest.get(brick.path) ?? [])
  }

  /** A hung brick gets one request at a time, however often it is scraped. */
  #refresh(volume: Volume, brick: Brick): Promise<void> {
    return this.#inFlight.getOrInsertComputed(brick.path, () =>
      this.#query(volume, brick).finally(() => this.#inFlight.delete(brick.path)),
    )
  }

  async #query(volume: Volume, brick: Brick): Promise<void> {
    const { pool, bricks } = this.#context
    const reply = await callBrick(pool.env, bricks.spec(volume, brick), { kind: 'meter' })
    if (!reply.ok) return
    const reading = reply.result
    this.#latest.set(brick.path, { volume, brick, reading, at: pool.env.clock.monotonic() })
  }
}
