/**
 * LockHandle: one owner's internal locks (inodelk, entrylk), and the only judge of whether they still hold.
 *
 * A translator sends its lock requests as `owner`, and the fops that need the lock with `guard(ctx)`.
 * protocol/client records each grant here, and fails a guarded change that the lock no longer covers
 * with ENOTCONN. It also names the owner to the brick, which refuses the change unless that owner
 * holds a lock there. ARCHITECTURE.md says what protects a change on another set.
 */

import { type Dict, withoutKey } from '../base/dict.ts'
import { Errno } from '../base/errno.ts'
import { crossing, extensionKey } from '../base/extension-keys.ts'
import { type Ctx, type Failure, failure } from './fops.ts'

/**
 * In a request: the lock owners that must hold an internal lock on the brick, joined by `joinOwners`.
 * In the refusal, which has ENOLCK: the owner that holds none.
 */
export const LOCK_OWNERS = extensionKey('lock-owners', crossing('each brick checks its own locks'))

/** A list of the locks that a fop needs, innermost first. */
export interface Guard {
  readonly lock: LockHandle
  readonly outer: Guard | undefined
}

/** The locks of a handle on one brick. They last as long as the connection on which they were requested. */
export interface Hold {
  readonly isGranted: boolean
  readonly isLost: boolean
  /** Queries the brick. True if it had the locks at some time after this call. */
  confirm(): Promise<boolean>
}

/** A lock that a set has taken on its bricks for a translator above it. Bricks are named by their leaves. */
export interface LockQuorum {
  /** Names the set and the lock. */
  readonly key: string
  readonly bricks: readonly string[]
  /** Those of `bricks` that have granted it. */
  readonly granted: readonly string[]
  /** Whether the bricks for which `holds` is true exclude every other owner. */
  isMet(holds: (brick: string) => boolean): boolean
  /** True if a brick has connected that does not hold the lock, and has not been asked for it since. */
  readonly isShort: boolean
  /** Releases what such bricks have left of the lock. */
  beginExtension(): Promise<LockExtension>
  /** The set is releasing the lock. */
  released(): void
}

export interface LockExtension {
  /** Requests the lock without waiting. */
  request(): Promise<void>
  /** Adds the bricks that have granted it to the quorum, or releases it there. */
  end(isConfirmed: boolean): Promise<void>
}

/**
 * - `brick`: the lock of replicate or disperse. It protects each brick separately, and the set goes on
 *   without a brick that has lost it. A fence revokes it.
 * - `volume`: the lock of a translator above the sets. It holds as a whole or not at all.
 */
export type LockScope = 'brick' | 'volume'

export class LockHandle {
  readonly scope: LockScope
  /** The caller of the lock requests and unlocks. Its other fops are all guarded, including reads. */
  readonly owner: Ctx
  /** By brick. Only protocol/client changes it. */
  readonly holds = new Map<string, Hold>()
  /** A guarded change has been kept from a brick. Only protocol/client sets it. */
  hasRefused = false
  readonly #alone: Guard = { lock: this, outer: undefined }
  #quorums: readonly LockQuorum[] = []
  #extending: Promise<void> | undefined

  /** `owner.lkOwner` must differ from that of every other handle whose locks are held. */
  constructor(scope: LockScope, owner: Ctx) {
    this.scope = scope
    this.owner = { ...owner, guard: this.#alone }
  }

  /** `ctx`, for changes and syncs that need this lock in addition to those that it already names. */
  guard(ctx: Ctx): Ctx {
    const outer = ctx.guard
    return { ...ctx, guard: outer === undefined ? this.#alone : { lock: this, outer } }
  }

  /** A set has granted a lock. */
  granted(quorum: LockQuorum): void {
    this.#quorums = [...this.#quorums, quorum]
  }

  /** A set is releasing a lock. */
  released(key: string): void {
    for (const quorum of this.#quorums) if (quorum.key === key) quorum.released()
    this.#quorums = this.#quorums.filter(quorum => quorum.key !== key)
  }

  /**
   * Takes the locks also on the bricks that have connected since they were granted, so that a change can go there.
   * Those bricks count only if the others still hold the locks afterwards. Undefined if there is nothing to do.
   */
  extend(): Promise<void> | undefined {
    // A running extension misses the bricks that have connected since it began.
    return this.#extending?.then(() => this.#extendIfShort()) ?? this.#extendIfShort()
  }

  #extendIfShort(): Promise<void> | undefined {
    if (this.#extending === undefined && this.#quorums.some(isShort) && this.isHeld)
      this.#extending = this.#extend().finally(() => {
        this.#extending = undefined
      })
    return this.#extending
  }

  async #extend(): Promise<void> {
    // A lost hold is replaced only after all its locks have been released.
    const short = this.#quorums.filter(isShort)
    const extensions = await Promise.all(short.map(quorum => quorum.beginExtension()))
    await Promise.all(extensions.map(extension => extension.request()))
    const isConfirmed = await this.confirm()
    const isKept = (at: number): boolean => this.#quorums.some(quorum => quorum === short[at])
    await Promise.all(extensions.map((extension, at) => extension.end(isConfirmed && isKept(at))))
  }

  isLostOn(brick: string): boolean {
    return this.holds.get(brick)?.isLost === true
  }

  /** No brick has lost a lock. */
  get isIntact(): boolean {
    for (const hold of this.holds.values()) if (hold.isLost) return false
    return true
  }

  /** As far as this client knows, no other owner can have been granted the locks. A silent brick may know better. */
  get isHeld(): boolean {
    return this.#isHeldBy(brick => !this.isLostOn(brick))
  }

  /** Whether a guarded change may be sent to the brick. */
  covers(brick: string): boolean {
    if (this.isLostOn(brick)) return false
    if (this.scope === 'brick') return true
    // A brick without the lock could accept a change that the others refuse, and a heal could spread it.
    const lacks = ({ bricks, granted }: LockQuorum): boolean =>
      bricks.includes(brick) && !granted.includes(brick)
    return this.isHeld && !this.#quorums.some(lacks)
  }

  /** Like `isHeld`, but asks the bricks, in one round trip. It waits for no more of them than it needs. */
  confirm(): Promise<boolean> {
    const asked = [...this.holds].filter(([, hold]) => hold.isGranted && !hold.isLost)
    if (asked.length === 0 || !this.isHeld) return Promise.resolve(this.isHeld)
    const confirmed = new Set<string>()
    let pending = asked.length
    return new Promise((resolve, reject) => {
      for (const [brick, hold] of asked) {
        hold.confirm().then(holds => {
          if (holds) confirmed.add(brick)
          pending -= 1
          const isHeld = this.#isHeldBy(each => confirmed.has(each))
          if (isHeld || pending === 0) resolve(isHeld)
        }, reject)
      }
    })
  }

  #isHeldBy(holds: (brick: string) => boolean): boolean {
    for (const [brick, { isGranted }] of this.holds) {
      const isAlone = isGranted && !this.#quorums.some(({ bricks }) => bricks.includes(brick))
      if (isAlone && !holds(brick)) return false
    }
    return this.#quorums.every(quorum =>
      quorum.isMet(brick => quorum.granted.includes(brick) && holds(brick)),
    )
  }
}

function isShort(quorum: LockQuorum): boolean {
  return quorum.isShort
}

/** `LockHandle.extend` for all locks of `ctx`. */
export function extendGuard({ guard }: Ctx): Promise<unknown> | undefined {
  let extending: Promise<void>[] | undefined
  for (let each = guard; each !== undefined; each = each.outer) {
    const extension = each.lock.extend()
    if (extension !== undefined) extending = [...(extending ?? []), extension]
  }
  return extending && Promise.all(extending)
}

/** `ctx`, for changes and syncs that need all of `locks`. */
export function guardedBy(locks: readonly LockHandle[], ctx: Ctx): Ctx {
  return locks.reduce(
    (inner, lock) => (inner.guard?.lock === lock ? inner : lock.guard(inner)),
    ctx,
  )
}

/** The handle whose lock requests `ctx` sends, if any. */
export function ownHandle({ guard, lkOwner }: Ctx): LockHandle | undefined {
  return guard?.lock.owner.lkOwner === lkOwner ? guard.lock : undefined
}

/** True if a lock of a translator above the sets is lost, so that repeating the fop cannot help. */
export function hasLostLock({ guard }: Ctx): boolean {
  for (let each = guard; each !== undefined; each = each.outer)
    if (each.lock.scope === 'volume' && !each.lock.isHeld) return true
  return false
}

/** Confirms the locks of `ctx` with their bricks. Returns ENOTCONN if another owner may have one of them. */
export async function confirmGuard({ guard }: Ctx): Promise<Failure | undefined> {
  const confirming: Promise<boolean>[] = []
  for (let each = guard; each !== undefined; each = each.outer) confirming.push(each.lock.confirm())
  return (await Promise.all(confirming)).includes(false) ? failure(Errno.ENOTCONN) : undefined
}

/** The part of a guard that a set has added. The set's own bookkeeping needs no lock of a translator above it. */
export function setGuardOf(guard: Guard | undefined): Guard | undefined {
  if (guard?.lock.scope !== 'brick') return undefined
  const outer = setGuardOf(guard.outer)
  return outer === guard.outer ? guard : { lock: guard.lock, outer }
}

/** `ctx`, for a fop that needs no lock. */
export function unguarded(ctx: Ctx): Ctx {
  return ctx.guard === undefined ? ctx : { ...ctx, guard: undefined }
}

/** A create would store the key as an xattr. */
export function withoutLockOwners<A extends { readonly xdata?: Dict | undefined }>(args: A): A {
  const xdata = withoutKey(args.xdata, LOCK_OWNERS)
  return xdata === args.xdata ? args : { ...args, xdata }
}

/** The value of `LOCK_OWNERS`: each owner after its length in one byte. */
export function joinOwners(owners: readonly string[]): Buffer {
  return Buffer.from(owners.map(each => String.fromCharCode(each.length) + each).join(''), 'latin1')
}

/** A malformed value gives owners that hold no lock. */
export function splitOwners(value: Buffer): string[] {
  const owners: string[] = []
  for (let at = 0; at < value.length;) {
    const end = at + 1 + (value[at] as number)
    owners.push(value.toString('latin1', at + 1, end))
    at = end
  }
  return owners
}
