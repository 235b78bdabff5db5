/**
 * Guards: the side of one connection in core/src/fops/lock-handle.ts. It records the internal locks that the
 * brick grants, and checks each guarded fop before it is sent.
 */

import {
  type Ctx,
  Dict,
  EntrylkCommand,
  Errno,
  type Failure,
  type Flock,
  type Gfid,
  type Hold,
  joinOwners,
  LOCK_OWNERS,
  type LockHandle,
  LockType,
  MODIFYING_FOPS,
  ownHandle,
  splitOwners,
} from '@ashlar/core'
import { passesFence } from '@ashlar/formats'
import { type AnyProcedure, fopProgram } from '@ashlar/wire'
import type { Link } from './link.ts'

/** After a reconnect a sync would also vouch for writes that a power failure has undone. */
const GUARDED: ReadonlySet<unknown> = new Set([...MODIFYING_FOPS, 'fsync', 'fsyncdir'])

/** The arguments of INODELK, ENTRYLK and their variants with an fd. */
interface LockArgs {
  readonly gfid: Gfid
  readonly domain: string
  readonly command: number
  readonly flock?: Flock
  readonly name?: string
}

export function isLockRequest(args: unknown): args is LockArgs {
  return 'domain' in (args as object)
}

function isUnlock({ flock, command }: LockArgs): boolean {
  return flock === undefined ? command === EntrylkCommand.UNLOCK : flock.type === LockType.UNLCK
}

function isSameLock(one: LockArgs, other: LockArgs): boolean {
  return (
    one.gfid === other.gfid &&
    one.domain === other.domain &&
    one.name === other.name &&
    one.flock?.start === other.flock?.start &&
    one.flock?.len === other.flock?.len
  )
}

export class ConnectionHold implements Hold {
  /** The brick has reported that it lacks the locks, as after `volume clear-locks`. */
  isRevoked = false
  readonly #link: Link
  readonly #lock: LockHandle
  readonly #connection: number | undefined
  readonly #fences: number
  readonly #granted: LockArgs[] = []
  #xdata: Dict | undefined

  constructor(link: Link, lock: LockHandle) {
    this.#link = link
    this.#lock = lock
    this.#connection = link.peer.state.connection
    this.#fences = link.peer.liveness.fences
  }

  get isGranted(): boolean {
    return this.#granted.length > 0
  }

  get isLost(): boolean {
    const { state, liveness } = this.#link.peer
    const isFenced = this.#lock.scope === 'brick' && liveness.fences !== this.#fences
    return this.isRevoked || isFenced || state.connection !== this.#connection
  }

  /** Names this owner alone. Most guarded requests have no other xdata, and share it. */
  get xdata(): Dict {
    return (this.#xdata ??= naming(undefined, [this.#lock.owner.lkOwner]))
  }

  granted(lock: LockArgs): void {
    this.#granted.push(lock)
  }

  released(lock: LockArgs): void {
    const at = this.#granted.findIndex(each => isSameLock(each, lock))
    if (at !== -1) this.#granted.splice(at, 1)
  }

  /** A brick ends a lock with its connection, so any reply is proof, even that the file is deleted. */
  async confirm(): Promise<boolean> {
    const [lock] = this.#granted
    if (lock === undefined) return false
    const request = { gfid: lock.gfid, xdata: undefined }
    const reply = await this.#link.call(fopProgram.procedures.STAT, this.#lock.owner, request)
    return reply.errno !== Errno.ENOTCONN && !this.isLost
  }
}

function naming(xdata: Dict | undefined, owners: readonly string[]): Dict {
  return (xdata?.clone() ?? new Dict()).setBytes(LOCK_OWNERS, joinOwners(owners))
}

export class Guards {
  readonly #link: Link
  readonly #brick: string

  constructor(link: Link) {
    this.#link = link
    this.#brick = link.self.name
  }

  /** Call for each lock request and unlock, even one that cannot be sent. Returns the hold that a grant extends. */
  locking(ctx: Ctx, args: LockArgs, isSent: boolean): ConnectionHold | undefined {
    const lock = ownHandle(ctx)
    if (lock === undefined) return undefined
    const hold = this.#holdOf(lock)
    if (isUnlock(args)) return void hold?.released(args)
    if (!isSent) return undefined
    // An owner that has released all its locks begins again on the current connection.
    return hold === undefined || (hold.isLost && !hold.isGranted) ? this.#begin(lock) : hold
  }

  /** Returns the arguments to send, or undefined if a lock of `ctx` does not cover this brick. */
  admit<Q>(row: AnyProcedure, ctx: Ctx, args: Q): Q | undefined {
    const own = ownHandle(ctx)
    if (!GUARDED.has(row.fop) && (own === undefined || passesFence(row.name, args))) return args
    if (own !== undefined && !own.holds.has(this.#brick)) this.#begin(own)
    const owners: string[] = []
    let held: ConnectionHold | undefined
    for (let guard = ctx.guard; guard !== undefined; guard = guard.outer) {
      if (!guard.lock.covers(this.#brick)) {
        guard.lock.hasRefused = true
        return undefined
      }
      const hold = this.#holdOf(guard.lock)
      if (hold?.isGranted !== true) continue
      held = hold
      owners.push(guard.lock.owner.lkOwner)
    }
    // The unlock that follows a lazy request does not wait for it, and can overtake it on the brick.
    if (held === undefined || ctx.lazy || !this.#link.peer.capabilities.isAshlar) return args
    const { xdata } = args as { xdata?: Dict | undefined }
    const isPlain = xdata === undefined && owners.length === 1
    return { ...args, xdata: isPlain ? held.xdata : naming(xdata, owners) }
  }

  /** Returns true if the failure is the brick's refusal of a guarded fop. */
  noteRefusal(ctx: Ctx, { errno, xdata }: Failure): boolean {
    const named = errno === Errno.ENOLCK ? xdata?.getBytes(LOCK_OWNERS) : undefined
    if (named === undefined) return false
    const [owner] = splitOwners(named)
    for (let guard = ctx.guard; guard !== undefined; guard = guard.outer) {
      const hold = guard.lock.owner.lkOwner === owner ? this.#holdOf(guard.lock) : undefined
      if (hold !== undefined) hold.isRevoked = true
    }
    // A brick that forwards a fop after its move has no guard, and passes the refusal on.
    return ctx.guard !== undefined
  }

  #holdOf(lock: LockHandle): ConnectionHold | undefined {
    return lock.holds.get(this.#brick) as ConnectionHold | undefined
  }

  #begin(lock: LockHandle): ConnectionHold {
    const hold = new ConnectionHold(this.#link, lock)
    lock.holds.set(this.#brick, hold)
    return hold
  }
}
