/** PortWatches: the connections that wait for a brick to sign in. Each has at most one watch. */

import type { Env } from '@ashlar/core'
import type { ServerConnection } from '@ashlar/transport'
import { portWatchCallbacks } from '@ashlar/wire'
import type { Portmap } from '../../services/bricks/portmap.ts'

/**
 * A watch expires after this time or up to twice as much, which spreads the clients' reconnects.
 * The client then resolves the server's name again.
 */
const WATCH_MS = 30_000
/** Any host may request a watch, and glusterd stores its path. */
const PATH_LENGTH_MAX = 4096

export class PortWatches {
  readonly #env: Env
  readonly #portmap: Portmap
  readonly #watchesMax: number
  readonly #cancels = new Map<ServerConnection, () => void>()

  /** Clients beyond `watchesMax` are refused, and poll. */
  constructor(env: Env, portmap: Portmap, watchesMax: number) {
    this.#env = env
    this.#portmap = portmap
    this.#watchesMax = watchesMax
  }

  watch(connection: ServerConnection, brick: string): void {
    const { clock, random } = this.#env
    const end = (): void => {
      this.drop(connection)
      connection.callback(portWatchCallbacks.PORT, { port: this.#portmap.port(brick) ?? 0 })
    }
    this.drop(connection)
    const isRefused = this.#cancels.size >= this.#watchesMax || brick.length > PATH_LENGTH_MAX
    // The brick may have signed in since the client's query.
    if (isRefused || this.#portmap.port(brick) !== undefined) return end()
    const timer = clock.after(WATCH_MS + random.integer(WATCH_MS), end)
    const stopWaiting = this.#portmap.onSignIn(brick, end)
    this.#cancels.set(connection, () => {
      timer.cancel()
      stopWaiting()
    })
  }

  drop(connection: ServerConnection): void {
    this.#cancels.get(connection)?.()
    this.#cancels.delete(connection)
  }
}
