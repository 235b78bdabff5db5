/**
 * Claims: an in-process queue for entries of a directory or ranges of a file. Conflicting
 * operations could reach the bricks in different orders, so the later one waits; others run
 * concurrently.
 */

import { assert } from '@ashlar/core'

export interface Claim<T> {
  readonly what: T
  /** Wakes the waiter; undefined once the claim is granted. */
  go: (() => void) | undefined
}

export class Claims<T> {
  readonly #conflict: (one: T, other: T) => boolean
  /** In order of arrival; claims with `go` are waiting. */
  readonly #claims: Claim<T>[] = []
  #waiting = 0

  constructor(conflict: (one: T, other: T) => boolean) {
    this.#conflict = conflict
  }

  get empty(): boolean {
    return this.#claims.length === 0
  }

  /** Grants the claim if it need not wait. The caller must `release` it. */
  tryClaim(what: T): Claim<T> | undefined {
    for (const earlier of this.#claims) if (this.#conflict(earlier.what, what)) return undefined
    const claim: Claim<T> = { what, go: undefined }
    this.#claims.push(claim)
    return claim
  }

  /** Resolves when no earlier claim conflicts. */
  claim(what: T): Promise<Claim<T>> {
    const free = this.tryClaim(what)
    if (free !== undefined) return Promise.resolve(free)
    const claim: Claim<T> = { what, go: undefined }
    this.#claims.push(claim)
    this.#waiting += 1
    return new Promise(resolve => {
      claim.go = () => resolve(claim)
    })
  }

  release(claim: Claim<T>): void {
    assert(claim.go === undefined, 'only a granted claim is released')
    // No claim can be waiting for the newest one.
    if (this.#claims[this.#claims.length - 1] === claim) {
      this.#claims.pop()
      return
    }
    const at = this.#claims.indexOf(claim)
    assert(at >= 0, 'a claim is released once')
    this.#claims.splice(at, 1)
    // Only a later claim that conflicts with this one can have waited for it.
    for (let position = at; this.#waiting > 0 && position < this.#claims.length; position++) {
      const waiting = this.#claims[position] as Claim<T>
      if (waiting.go === undefined || !this.#conflict(claim.what, waiting.what)) continue
      const earlier = this.#claims.slice(0, position)
      if (earlier.some(other => this.#conflict(other.what, waiting.what))) continue
      this.#waiting -= 1
      waiting.go()
      waiting.go = undefined
    }
  }
}

/** A name in a directory; undefined: the whole directory. */
export type NameClaim = string | undefined

export function namesConflict(one: NameClaim, other: NameClaim): boolean {
  return one === undefined || other === undefined || one === other
}

/** Bytes of a file, from `start` up to but not including `end`. */
export interface RangeClaim {
  readonly start: number
  readonly end: number
}

export function rangesConflict(one: RangeClaim, other: RangeClaim): boolean {
  return one.start < other.end && other.start < one.end
}
