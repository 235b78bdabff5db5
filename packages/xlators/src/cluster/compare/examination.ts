/** Examination: the requests, locks and findings that the steps of a check share, for one set. */

import {
  causeOf,
  type Ctx,
  EntrylkCommand,
  EntrylkType,
  Errno,
  errnoText,
  type Failure,
  type Gfid,
  gfidText,
  type Inode,
  inodeLoc,
  isGone,
  LockCommand,
  LockType,
  type LookupReply,
  parseGfid,
} from '@ashlar/core'
import { type ChildMask, indices, type InspectionName, type Inspections } from '@ashlar/formats'
import type { ChildSet } from '../shared/child-set.ts'
import { LIST_XATTRS } from '../shared/heal/attributes.ts'
import { HEAL_CTX, healLock } from '../shared/heal/context.ts'
import { inspectBrick } from '../shared/heal/inspect-brick.ts'
import { evenIfNameless } from '../shared/heal/nameless.ts'
import type { Redundancy } from '../shared/heal/redundancy.ts'
import { entrylk, inodelk } from '../shared/lock-forwarding.ts'
import { failuresIn } from '../shared/replies.ts'
import type { Finding } from './finding.ts'

/** A brick is down or has failed, or the check is stopped. The step can be repeated later. */
export class Interrupted extends Error {
  override name = 'Interrupted'
}

/** A brick has run a command without success. That concerns one object, so the check goes on. */
export class CommandFailed extends Error {
  override name = 'CommandFailed'
}

/** An object on all bricks, as read under its lock. Nothing is pending. */
export interface Settled {
  readonly ctx: Ctx
  readonly replies: readonly LookupReply[]
  readonly outdated: ChildMask
}

/** `absent`: a brick lacks the object, which the check of its directory reports. */
export type Unsettled = 'pending' | 'absent'

export type Draft = Omit<Finding, 'bricks' | 'outcome'> & { readonly bricks: ChildMask }
/** The result of a repair. */
export type Remedy = Pick<Finding, 'outcome' | 'note'>

export interface ExaminationOptions {
  readonly repair: boolean
  /** Files that are deleted but open are examined too. */
  readonly includesNameless?: boolean
  readonly report: (finding: Finding) => void
  readonly stopped: () => boolean
  /** The name of a brick for the operator, given that of its translator. */
  readonly brickName?: (child: string) => string
}

export const REPAIRED: Remedy = { outcome: 'repaired' }

export function unrepaired(note: string): Remedy {
  return { outcome: 'unrepaired', note }
}

/** `kept`: by brick, where a repair has kept data. */
export function repairedKeeping(kept: readonly (string | null | undefined)[]): Remedy {
  const places = kept.filter(place => typeof place === 'string')
  return places.length === 0
    ? REPAIRED
    : { outcome: 'repaired', note: `kept as ${places.join(', ')}` }
}

export function toGfid(text: string): Gfid {
  return parseGfid(text) as Gfid
}

export class Examination {
  readonly redundancy: Redundancy
  readonly set: ChildSet
  readonly repair: boolean
  /** The bytes that were compared, and the objects that are left to self-heal. */
  bytes = 0
  pending = 0
  readonly #options: ExaminationOptions

  constructor(redundancy: Redundancy, options: ExaminationOptions) {
    this.redundancy = redundancy
    this.set = redundancy.set
    this.repair = options.repair
    this.#options = options
  }

  /** Throws Interrupted or CommandFailed. */
  async send<N extends InspectionName>(
    index: number,
    name: N,
    args: Inspections[N][0],
  ): Promise<Inspections[N][1]> {
    if (this.#options.stopped()) throw new Interrupted('the check is stopped')
    const result = await inspectBrick(this.set.child(index), name, args)
    if ('ok' in result) {
      if (result.errno !== Errno.EOPNOTSUPP) throw this.interruption(result, index)
      throw new Interrupted(`${this.brickName(index)} is not a current brick`)
    }
    if ('error' in result) throw new CommandFailed(`${this.brickName(index)}: ${result.error}`)
    return result.value as never
  }

  /** Returns the results by brick. Rejects only when every brick has replied. */
  async sendAll<N extends InspectionName>(
    members: ChildMask,
    name: N,
    args: Inspections[N][0],
  ): Promise<(Inspections[N][1] | undefined)[]> {
    const errors: unknown[] = []
    const results = await this.set.onAll(members, (_, index) =>
      this.send(index, name, args).catch((error: unknown) => void errors.push(error)),
    )
    if (errors.length > 0) throw errors[0]
    return results
  }

  /**
   * Runs `action` under the lock that excludes clients' changes of the object's data and attributes,
   * or of a directory's entries. It never holds both: a client that removes a directory takes them in
   * the other order.
   */
  async settled<R>(
    inode: Inode,
    scope: 'object' | 'entries',
    action: (settled: Settled) => Promise<R> | R,
  ): Promise<R | Unsettled> {
    const { set } = this
    const lock = healLock(set)
    const ctx = lock.owner
    const locked = await this.#lock(ctx, inode, scope, true)
    if (!locked.ok && isGone(locked)) return 'absent'
    if (!locked.ok) throw this.interruption(locked)
    try {
      const found = await this.inspect(inode)
      if (!lock.isIntact) throw new Interrupted('a brick has disconnected')
      if (found === 'pending') this.pending += 1
      return typeof found === 'string' ? found : await action({ ctx, ...found })
    } finally {
      await this.#lock(ctx, inode, scope, false)
    }
  }

  /** Looks the object up on all bricks, without a lock. */
  async inspect(inode: Inode): Promise<Omit<Settled, 'ctx'> | Unsettled> {
    const replies = await this.lookUp(inode)
    if (replies === 'absent') return replies
    const outdated = this.redundancy.standing(replies)
    return outdated === 'pending' ? outdated : { replies, outdated }
  }

  async lookUp(inode: Inode): Promise<readonly LookupReply[] | 'absent'> {
    const { set, redundancy } = this
    const args = { loc: inodeLoc(inode), xdata: redundancy.request().setInt(LIST_XATTRS, 1) }
    let found = await set.onAll(set.all, child => child.lookup(HEAL_CTX, args))
    if (this.#options.includesNameless === true && failuresIn(found).length === set.count) {
      evenIfNameless(args.xdata)
      found = await set.onAll(set.all, child => child.lookup(HEAL_CTX, args))
    }
    const failed = found.findIndex(reply => reply?.ok === false && !isGone(reply))
    if (failed >= 0) throw this.errorOf(found[failed] as Failure, failed)
    if (failuresIn(found).length > 0) return 'absent'
    const replies = found as LookupReply[]
    inode.type ||= replies[0]?.stat.type ?? 0
    return replies
  }

  /** A path for display, from the first of `members` that knows one. */
  async pathOf(gfid: Gfid, members = this.set.all): Promise<string> {
    const text = gfidText(gfid)
    for (const index of indices(members)) {
      const path = await this.send(index, 'path', { gfid: text })
      if (path !== null) return path
    }
    return `<gfid:${text}>`
  }

  /**
   * Reports a finding. `remedy` repairs it, and runs only if the check repairs; a string says why
   * nothing can.
   */
  async found(draft: Draft, remedy: string | (() => Promise<Remedy>)): Promise<Remedy> {
    let result: Remedy = typeof remedy === 'string' ? unrepaired(remedy) : { outcome: 'found' }
    try {
      if (typeof remedy !== 'string' && this.repair) result = await remedy()
    } catch (error) {
      if (!(error instanceof CommandFailed)) throw error
      result = unrepaired(error.message)
    }
    const bricks = indices(draft.bricks).map(index => this.brickName(index))
    this.#options.report({ ...draft, bricks, ...result })
    return result
  }

  brickName(index: number): string {
    const { name } = this.set.child(index)
    return this.#options.brickName?.(name) ?? name
  }

  /** For a brick's failure of a fop on one object. A damaged inode must not end the check. */
  errorOf(failure: Failure, index: number): Error {
    const interrupted = this.interruption(failure, index)
    // E2BIG: the inode has more xattrs than Linux can list.
    const isOfObject = failure.errno === Errno.E2BIG || causeOf('stat', failure.errno) === 'disk'
    return isOfObject ? new CommandFailed(interrupted.message) : interrupted
  }

  interruption({ errno }: Failure, index?: number): Interrupted {
    const subject = index === undefined ? this.set.name : this.brickName(index)
    return new Interrupted(`${subject}: ${errnoText(errno)}`)
  }

  #lock(
    ctx: Ctx,
    inode: Inode,
    scope: 'object' | 'entries',
    take: boolean,
  ): Promise<{ readonly ok: true } | Failure> {
    const { set } = this
    const common = { loc: inodeLoc(inode), domain: set.name }
    if (scope === 'entries' && !this.redundancy.coded) {
      const command = take ? EntrylkCommand.LOCK : EntrylkCommand.UNLOCK
      return entrylk(set, ctx, { ...common, name: undefined, command, type: EntrylkType.WRLCK })
    }
    const type = take ? LockType.WRLCK : LockType.UNLCK
    const flock = { type, whence: 0, start: 0n, len: 0n, pid: ctx.pid, lkOwner: ctx.lkOwner }
    const command = take ? LockCommand.SETLKW : LockCommand.SETLK
    return inodelk(set, ctx, { ...common, command, flock })
  }
}
