/** LockBricks: the bricks that hold a set's POSIX locks, and which connection the client has to each. */

import type { Fops, LockLink, XlatorSelf } from '@ashlar/core'
import {
  allChildren,
  type ChildMask,
  has,
  indices,
  NO_CHILDREN,
  only,
  where,
  without,
} from '@ashlar/formats'

export interface LockBrick extends Pick<Fops, 'lk'> {
  /** Absent for a child that is no protocol/client. */
  readonly lockLink?: LockLink | undefined
}

/** A replica or disperse set, or one brick without redundancy. */
export interface LockSet {
  readonly self: Pick<XlatorSelf, 'env' | 'graph'>
  readonly children: readonly LockBrick[]
  /** The bricks for which fops wait. */
  readonly awaited: ChildMask
  hasQuorum(members: ChildMask): boolean
  /** Like `LockLink.connection`, for a child without a link. */
  connectionOf?(index: number): number | undefined
}

/** By brick. */
export type Connections = readonly (number | undefined)[]

export class LockBricks {
  readonly set: LockSet
  readonly all: ChildMask
  /** Replaced at each change. */
  connections: Connections
  connected: ChildMask = NO_CHILDREN
  /** Connected, but the brick may still have the locks of an earlier connection. */
  recovering: ChildMask = NO_CHILDREN
  /** The graph has stopped, so no brick will return. */
  stopped = false
  /** The bricks that had or have a connection which keeps no state, since their last recovery. */
  #stateless: ChildMask = NO_CHILDREN
  readonly #listeners = new Set<() => void>()

  constructor(set: LockSet) {
    this.set = set
    this.all = allChildren(set.children.length)
    this.connections = set.children.map(() => undefined)
  }

  child(index: number): LockBrick {
    return this.set.children[index] as LockBrick
  }

  /** Reads the links. Returns the bricks whose connection has changed. */
  refresh(): ChildMask {
    const { set } = this
    const now = set.children.map(({ lockLink }, index) =>
      lockLink === undefined ? set.connectionOf?.(index) : lockLink.connection,
    )
    const changed = this.#where(index => now[index] !== this.connections[index])
    if (changed === NO_CHILDREN) return changed
    this.connections = now
    this.connected = this.#where(index => now[index] !== undefined)
    this.recovering = (this.recovering | changed) & this.connected
    this.#stateless |= changed & this.connected & this.#where(index => !this.keepsState(index))
    return changed
  }

  recovered(index: number): void {
    this.recovering = without(this.recovering, only(index))
    if (this.keepsState(index)) this.#stateless = without(this.#stateless, only(index))
    this.child(index).lockLink?.recovered()
    this.wake()
  }

  keepsState(index: number): boolean {
    return this.child(index).lockLink?.keepsState === true
  }

  /** True if the brick cannot tell whether a lock has had another holder, and is believed all the same. */
  isBelieved(index: number): boolean {
    return has(this.#stateless, index) && this.child(index).lockLink?.isStrict !== true
  }

  /** The disconnected bricks that will be able to tell whether they have granted a lock from now on. */
  get knowingAbsence(): ChildMask {
    const knows = (index: number): boolean =>
      this.isBelieved(index) || this.child(index).lockLink?.knowsAbsence === true
    return this.connected === this.all ? NO_CHILDREN : without(this.#where(knows), this.connected)
  }

  /** The bricks that are still on the connection that they had then, or still have none. */
  unchangedSince(then: Connections): ChildMask {
    if (then === this.connections) return this.all
    return this.#where(index => then[index] === this.connections[index])
  }

  /** True if `members` can grant a lock, and the other bricks cannot. */
  decides(members: ChildMask): boolean {
    return this.set.hasQuorum(members) && !this.set.hasQuorum(without(this.all, members))
  }

  /** True if a lock that `members` have had without a gap counts as held. */
  upholds(members: ChildMask): boolean {
    return this.set.hasQuorum(members) || !this.set.hasQuorum(without(this.all, members))
  }

  /** Returns the replies by brick. */
  onAll<R>(members: ChildMask, call: (index: number) => Promise<R>): Promise<(R | undefined)[]> {
    const calls: (Promise<R> | undefined)[] = []
    for (const index of indices(members)) calls[index] = call(index)
    return Promise.all(Array.from(calls, async each => each))
  }

  /** Resolves at the next `wake`, after `ms`, when `signal` aborts, or when `other` settles. */
  change(ms: number, signal?: AbortSignal, other?: Promise<unknown>): Promise<void> {
    return new Promise(resolve => {
      const end = (): void => {
        timer.cancel()
        this.#listeners.delete(end)
        signal?.removeEventListener('abort', end)
        resolve()
      }
      const timer = this.set.self.env.clock.after(ms, end)
      this.#listeners.add(end)
      signal?.addEventListener('abort', end)
      other?.then(end, end)
      if (signal?.aborted === true) end()
    })
  }

  wake(): void {
    for (const listener of this.#listeners) listener()
  }

  #where(test: (index: number) => boolean): ChildMask {
    return where(this.set.children.length, test)
  }
}
