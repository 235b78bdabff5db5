/**
 * AbandonedConnections: those that a process has given up, and that their brick may still serve. A reconnect
 * ends the earlier connection of its own graph only. During a graph switch the other graph must do that,
 * or a late write of the old graph could overwrite those of the new one.
 */

import { Dict, type ProcessInfo } from '@ashlar/core'
import { ABANDONED_CONNECTION } from '@ashlar/formats'

type Send = (dict: Dict) => void

/** The connections of earlier graphs are forgotten. */
const GRAPHS_MAX = 4
const ofProcesses = new WeakMap<ProcessInfo, Map<string, AbandonedConnections>>()

export class AbandonedConnections {
  /** By the token of their graph. */
  readonly #notices = new Map<string, Dict>()
  readonly #connected = new Set<Send>()

  /** The graphs of a process share one for each brick. */
  static of(process: ProcessInfo, brick: string): AbandonedConnections {
    const bricks = ofProcesses.get(process) ?? new Map<string, AbandonedConnections>()
    const shared = bricks.get(brick) ?? new AbandonedConnections()
    ofProcesses.set(process, bricks.set(brick, shared))
    return shared
  }

  /** Call before the connection carries a fop. Returns the function to call when it ends. */
  admitted(token: string, id: string, send: Send): (how: { isAbandoned: boolean }) => void {
    this.#notices.delete(token)
    for (const notice of this.#notices.values()) send(notice)
    this.#connected.add(send)
    return ({ isAbandoned }) => {
      if (!this.#connected.delete(send) || !isAbandoned) return
      const notice = new Dict().setString(ABANDONED_CONNECTION, `${token} ${id}`)
      const [oldest = token] = this.#notices.keys()
      if (this.#notices.set(token, notice).size > GRAPHS_MAX) this.#notices.delete(oldest)
      for (const other of this.#connected) other(notice)
    }
  }
}
