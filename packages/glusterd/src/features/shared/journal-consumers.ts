/** JournalConsumers: tells this server's bricks which cursors of one kind they must keep. */

import { incomingBricks } from '../../model/definition/wanted-bricks.ts'
import type { Volume } from '../../model/volume/volume.ts'
import { callBrick } from '../../system/brick-call.ts'
import type { CommandContext } from './command-context.ts'

export class JournalConsumers {
  readonly #context: CommandContext
  readonly #kind: string
  /** By brick path: its pid, and the ids that it was told. */
  readonly #told = new Map<string, string>()

  constructor(context: CommandContext, kind: string) {
    this.#context = context
    this.#kind = kind
  }

  /** A brick would go on recording for a deleted session. */
  async retain(volume: Volume, ids: readonly string[]): Promise<void> {
    const { pool, bricks, launcher } = this.#context
    for (const brick of pool.state.localBricks(volume)) {
      const spec = bricks.spec(volume, brick)
      const pid = launcher.running(spec)
      const told = `${pid} ${ids.join(' ')}`
      if (pid === undefined || this.#told.get(brick.path) === told) continue
      const reply = await callBrick(pool.env, spec, {
        kind: 'retain-consumers',
        consumers: this.#kind,
        ids,
      })
      if (reply.ok) this.#told.set(brick.path, told)
    }
  }

  /** Gives cursors to the bricks that an operation has started, before any client knows them. */
  async subscribeIncoming(volume: Volume, ids: readonly string[]): Promise<void> {
    const { pool, bricks } = this.#context
    const operation = pool.state.definition.operations.get(volume.name)
    if (operation?.phase !== 'starting' || ids.length === 0) return
    const request = {
      kind: 'retain-consumers',
      consumers: this.#kind,
      ids,
      subscribe: true,
    } as const
    for (const brick of incomingBricks(volume, operation.pending))
      if (brick.peer === pool.state.serverId)
        await callBrick(pool.env, bricks.spec(operation.pending, brick), request)
  }
}
