/**
 * Portmap: the port of each brick. A brick signs in over its connection to glusterd, and the entry
 * lasts as long as that connection. A brick found running at glusterd's start has a provisional
 * entry until it signs in.
 */

interface Entry {
  readonly port: number
  readonly pid: number
  /** The connection that signed in; undefined for a provisional entry. */
  readonly owner: object | undefined
}

export class Portmap {
  /** Called when a brick has signed in or its entry is removed. */
  onChange: () => void = () => undefined
  readonly #entries = new Map<string, Entry>()
  readonly #waiting = new Map<string, Set<() => void>>()

  /** The brick is served on `port` as long as `owner` lives. */
  signIn(path: string, port: number, pid: number, owner: object | undefined): void {
    this.#entries.set(path, { port, pid, owner })
    for (const arrived of this.#waiting.get(path) ?? []) arrived()
    this.onChange()
  }

  /** Removes the entry of a brick that has signed out or exited. */
  signOut(path: string): void {
    if (this.#entries.delete(path)) this.onChange()
  }

  /** Removes the entries of a closed connection. */
  drop(owner: object): void {
    for (const [path, entry] of this.#entries) {
      if (entry.owner === owner) this.signOut(path)
    }
  }

  /** Undefined if the brick is not signed in. */
  port(path: string): number | undefined {
    return this.#entries.get(path)?.port
  }

  uses(port: number): boolean {
    return [...this.#entries.values()].some(entry => entry.port === port)
  }

  brickAt(port: number): string | undefined {
    for (const [path, entry] of this.#entries) if (entry.port === port) return path
    return undefined
  }

  /** Calls `arrived` at the next sign-in of the brick; returns how to stop waiting. */
  onSignIn(path: string, arrived: () => void): () => void {
    const waiting = this.#waiting.getOrInsertComputed(path, () => new Set())
    waiting.add(arrived)
    return () => {
      waiting.delete(arrived)
      if (waiting.size === 0) this.#waiting.delete(path)
    }
  }
}
