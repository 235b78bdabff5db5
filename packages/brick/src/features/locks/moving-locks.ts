/**
 * MovingLocks: the inodelks and entrylks of a brick that commits its move. Clients switch to the destination
 * at different times, so a lock that the source grants afterwards must be held there too.
 *
 * Before the seal, new locks wait and the granted ones are recalled. One that outlasts the seal is lost: the
 * gate forwards the owners that a change names, and the destination refuses it.
 */

import {
  type Ctx,
  EntrylkCommand,
  type Env,
  type Failure,
  type FopArgs,
  type Inode,
  LockCommand,
  LockType,
  onBug,
} from '@ashlar/core'
import { isSetDomain } from '@ashlar/formats'
import type { Gate } from '../../services.ts'
import type { InodeLocks } from './inode-locks.ts'
import type { DomainHolder } from './waiting.ts'

type LockFop = 'inodelk' | 'finodelk' | 'entrylk' | 'fentrylk'

/** A request that this brick has granted. */
export interface Grant {
  readonly fop: LockFop
  readonly ctx: Ctx
  readonly args: FopArgs[LockFop]
  readonly lock: DomainHolder
}

export interface MovingDeps {
  readonly env: Env
  readonly gate: Gate | undefined
  readonly locked: ReadonlySet<InodeLocks>
  recall(inode: Inode, lock: DomainHolder, name: string | undefined): void
}

export class MovingLocks {
  readonly #deps: MovingDeps
  /** The locks that wait at the gate, or that the destination has granted. */
  readonly #moving = new WeakSet<DomainHolder>()

  constructor(deps: MovingDeps) {
    this.#deps = deps
  }

  /** Returns false if no client holds a lock that the destination would lack. */
  recall(): boolean {
    const staying = [...this.#staying()]
    for (const [inode, lock, name] of staying) this.#deps.recall(inode, lock, name)
    return staying.length > 0
  }

  /** Returns undefined if the client can be answered now. After a failure, the caller must withdraw the lock. */
  follow(grant: Grant): Promise<{ ok: true } | Failure> | undefined {
    const { gate } = this.#deps
    const { lock } = grant
    // A brick of a set does not forward.
    if (gate?.divertsLocks !== true || isSetDomain(lock.domain)) return undefined
    // Its owner must be able to finish. On the destination, this lock would also vouch for the lost one.
    for (const [, held] of this.#staying())
      if (held !== lock && held.owner === lock.owner) return undefined
    return this.#forward(gate, grant)
  }

  async #forward(gate: Gate, { fop, ctx, args, lock }: Grant): Promise<{ ok: true } | Failure> {
    let isReleased = false
    lock.onRelease = () => void (isReleased = true)
    this.#moving.add(lock)
    const reply = await gate.forwardLock(fop, ctx, args)
    if (reply === undefined) this.#moving.delete(lock)
    if (reply?.ok !== true) return reply ?? { ok: true }
    // An unlock fails only if the destination has dropped the lock with the connection.
    lock.onRelease = () => {
      gate.forwardLock(fop, ctx, unlocking(args)).catch(onBug(this.#deps.env, 'an unlock'))
    }
    if (isReleased) lock.onRelease()
    return { ok: true }
  }

  *#staying(): Generator<[Inode, DomainHolder, string | undefined]> {
    const stays = (lock: DomainHolder): boolean =>
      !this.#moving.has(lock) && !isSetDomain(lock.domain)
    for (const { inode, ranges, entries } of this.#deps.locked) {
      for (const { granted } of ranges.values())
        for (const lock of granted.filter(stays)) yield [inode, lock, undefined]
      for (const { granted } of entries.values())
        for (const lock of granted.filter(stays)) yield [inode, lock, lock.name ?? '']
    }
  }
}

function unlocking(args: FopArgs[LockFop]): FopArgs[LockFop] {
  if (!('flock' in args)) return { ...args, command: EntrylkCommand.UNLOCK, xdata: undefined }
  const flock = { ...args.flock, type: LockType.UNLCK }
  return { ...args, command: LockCommand.SETLK, flock, xdata: undefined }
}
