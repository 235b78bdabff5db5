/**
 * AbandonedConnections: those that a process has given up, and that their brick may still serve. A reconnect
 * ends the earlier connection of its own graph only. After a graph switch or a handover the next graph must do
 * that, or a late write of the old graph could overwrite those of the new one.
 */

import type { ProcessInfo } from '../xlator.ts'

/** Tells the brick to end the connection `id` of the graph with this token. */
type Send = (token: string, id: string) => void

export type SavedConnections = readonly (readonly [brick: string, token: string, id: string])[]

/** The connections of earlier graphs are forgotten. */
const GRAPHS_MAX = 4
const ofProcesses = new WeakMap<ProcessInfo, Map<string, AbandonedConnections>>()

export class AbandonedConnections {
  /** By the token of their graph. */
  readonly #ids = new Map<string, string>()
  readonly #connected = new Set<Send>()

  /** The graphs of a process share one for each brick. */
  static of(process: ProcessInfo, brick: string): AbandonedConnections {
    const bricks = ofProcesses.getOrInsertComputed(process, () => new Map())
    return bricks.getOrInsertComputed(brick, () => new AbandonedConnections())
  }

  static save(process: ProcessInfo): SavedConnections {
    return [...(ofProcesses.get(process) ?? [])].flatMap(([brick, connections]) =>
      Array.from(connections.#ids, ([token, id]) => [brick, token, id] as const),
    )
  }

  /** Takes over those of the mount's previous process. Call before the first change. */
  static restore(process: ProcessInfo, saved: SavedConnections): void {
    for (const [brick, token, id] of saved) AbandonedConnections.of(process, brick).#add(token, id)
  }

  /** Call before the connection carries a fop. Returns the function to call when it ends. */
  admitted(token: string, id: string, send: Send): (how: { isAbandoned: boolean }) => void {
    this.#ids.delete(token)
    for (const abandoned of this.#ids) send(...abandoned)
    this.#connected.add(send)
    return ({ isAbandoned }) => {
      if (this.#connected.delete(send) && isAbandoned) this.#add(token, id)
    }
  }

  #add(token: string, id: string): void {
    const [oldest = token] = this.#ids.keys()
    if (this.#ids.set(token, id).size > GRAPHS_MAX) this.#ids.delete(oldest)
    for (const send of this.#connected) send(token, id)
  }
}
