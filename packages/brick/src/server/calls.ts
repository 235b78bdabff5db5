/** Runs the calls of admitted clients: as whom, in which turn, and within which limits. */

import {
  assert,
  BrickRules,
  type Ctx,
  Dict,
  Errno,
  failure,
  type Failure,
  type Inode,
  onBug,
  OpenFlag,
  OWES_ERRORS,
  ROOT_CTX,
  SYNC_ANNOUNCED,
  SYNC_WHOLE_BRICK,
  WATCH_RULES_KEY,
  type XlatorSelf,
} from '@ashlar/core'
import { SYNC_BEGUN, SYNC_DONE } from '@ashlar/formats'
import { type IncomingCall, NOT_CONNECTED, type ServedProgram } from '@ashlar/transport'
import {
  AcceptStatus,
  type AnyProcedure,
  batchProgram,
  compoundProgram,
  compoundProgram2,
  type CompoundStep,
  fopProgram,
  livenessProgram,
} from '@ashlar/wire'
import type { Throttle } from '../throttle.ts'
import { Activity } from './activity.ts'
import type { Batches } from './batches/index.ts'
import type { Brick } from './brick.ts'
import type { Callers } from './callers.ts'
import { mayWait, runCompound } from './compound.ts'
import type { DiskQueue } from './disk-queue.ts'
import type { Fence } from './fence.ts'
import { Flusher } from './flusher.ts'
import { handlerOf } from './fops.ts'
import type { Liveness } from './liveness/index.ts'
import type { ServerOptions } from './options.ts'
import { onlyReads } from './read-only-client.ts'
import { isFailure, structureOf } from './replies.ts'
import type { Session } from './session.ts'
import { announce } from './upcalls.ts'

const P = fopProgram.procedures
const FOPS: ReadonlySet<unknown> = new Set(Object.values(P))
/**
 * Calls that may block on another lock holder. They do not count as in flight, or the connection
 * could stop being read before the unlock arrives (deadlock).
 */
const BLOCKING: ReadonlySet<AnyProcedure> = new Set<AnyProcedure>([
  P.LK,
  P.INODELK,
  P.FINODELK,
  P.ENTRYLK,
  P.FENTRYLK,
])
/** Maximum number of pending lock requests per client. Further ones fail with ENOLCK. */
const WAITING_LOCKS_MAX = 65_536
/** Maximum total size of those requests, which stay in memory until their reply. */
const WAITING_BYTES_MAX = 64 * 1024 * 1024
/** Procedures that no client calls (protocol-common.h) and that are not fops here. */
const UNSUPPORTED: Failure = Object.freeze(failure(Errno.EOPNOTSUPP))
/** The reads by which background work is throttled. */
const THROTTLED: ReadonlySet<unknown> = new Set([P.READ, P.RCHECKSUM, P.READDIR, P.READDIRP])

export interface Client {
  readonly session: Session
  readonly brick: Brick
}

export interface CallsDeps {
  readonly self: XlatorSelf<ServerOptions>
  readonly callers: Callers
  readonly liveness: Liveness
  readonly fence: Fence
  readonly diskQueue: DiskQueue | undefined
  /** Undefined for a snapshot. */
  readonly batches: Batches | undefined
  readonly throttle: Throttle
  /** See `FlusherDeps`. Undefined for a snapshot. */
  readonly lastSyncAt: (() => number) | undefined
  /** Can disconnect all clients. */
  readonly checkPause: () => void
  readonly clients: () => Iterable<Client>
}

export class Calls {
  readonly activity: Activity
  readonly #self: XlatorSelf<ServerOptions>
  readonly #callers: Callers
  readonly #liveness: Liveness
  readonly #fence: Fence
  readonly #diskQueue: DiskQueue | undefined
  readonly #batches: Batches | undefined
  readonly #throttle: Throttle
  readonly #checkPause: () => void
  readonly #clients: () => Iterable<Client>
  readonly #flusher: Flusher | undefined
  #announcedSyncs = 0

  constructor({
    self,
    callers,
    liveness,
    fence,
    diskQueue,
    batches,
    throttle,
    lastSyncAt,
    checkPause,
    clients,
  }: CallsDeps) {
    this.activity = new Activity(self.env.clock)
    this.#self = self
    this.#callers = callers
    this.#liveness = liveness
    this.#fence = fence
    this.#diskQueue = diskQueue
    this.#batches = batches
    this.#throttle = throttle
    this.#checkPause = checkPause
    this.#clients = clients
    this.#flusher =
      lastSyncAt &&
      new Flusher({
        env: self.env,
        intervalMs: () => 1000 * self.options['flush-interval'],
        lastSyncAt,
        sync: sessions => this.#flush(sessions),
      })
  }

  stop(): void {
    this.#flusher?.stop()
  }

  programs(): ServedProgram[] {
    const batches = this.#batches
    return [
      {
        program: fopProgram,
        handle: call => this.#fop(call),
        blocking: row => BLOCKING.has(row),
      },
      ...[compoundProgram, compoundProgram2].map(program => ({
        program,
        handle: (call: IncomingCall) =>
          this.#compound(call as IncomingCall<readonly CompoundStep[]>),
        blocking: (_row: AnyProcedure, steps: unknown) => mayWait(steps as readonly CompoundStep[]),
      })),
      ...(batches === undefined
        ? []
        : [{ program: batchProgram, handle: (call: IncomingCall) => this.#batch(batches, call) }]),
      {
        program: livenessProgram,
        handle: call => {
          const client = this.#clientOf(call)
          if (client !== undefined) this.#liveness.handle(call, client.session)
        },
      },
    ]
  }

  /**
   * Drops the client's locks once its running fops have finished. Otherwise a write delayed by a
   * slow disk could land after a heal, or after the next lock holder's write.
   */
  dropLocks(session: Session): void {
    assert(
      session.closed,
      'a connected client loses locks only by a fence, of which it is notified',
    )
    session.whenIdle(() => this.#self.clientGone(session.client))
  }

  #fop(call: IncomingCall): void {
    const client = this.#clientOf(call)
    if (client === undefined) return
    const handler = handlerOf(call.row, client.session)
    if (handler === undefined) {
      call.reply(call.row === P.NULL ? call.row.reply.zero : structureOf(call.row, UNSUPPORTED))
      return
    }
    const { session, brick } = client
    const run = (ctx: Ctx): Promise<object> => {
      if (this.#fence.defers(session, call, call.credential))
        return Promise.resolve(failure(Errno.EAGAIN))
      this.#liveness.running(session, call.row, call.args, call.credential)
      return handler({ brick, session, ctx, args: call.args as never })
    }
    if (THROTTLED.has(call.row) && session.priorityOf(call.credential) !== 'client') {
      const { size, length = size } = call.args as { size: number; length?: number }
      this.#run(call, session, false, ctx => this.#throttle.turn(length).then(() => run(ctx)))
    } else if (call.row === P.IPC) {
      this.#run(call, session, false, ctx => run(ctx).then(reply => this.#withRules(reply)))
    } else if (call.row === P.FSYNCDIR && isAnnounced(call)) {
      const sessions = (): Session[] =>
        [...this.#clients()].filter(each => each.brick === brick).map(each => each.session)
      this.#run(call, session, false, ctx => this.#announcing(sessions(), () => run(ctx)))
    } else this.#run(call, session, BLOCKING.has(call.row), run)
  }

  /** The sync covers the writes that were acknowledged before the first callback. */
  async #announcing(
    sessions: readonly Session[],
    sync: () => Promise<{ xdata?: Dict | undefined }>,
  ): Promise<object> {
    const number = ++this.#announcedSyncs
    const tell = (key: string): void => {
      for (const session of sessions) if (!session.closed) announce(session, key, number)
    }
    tell(SYNC_BEGUN)
    const reply = await sync()
    const echo = reply.xdata?.getNumber(SYNC_WHOLE_BRICK)
    if (!isFailure(reply) && echo !== OWES_ERRORS) tell(SYNC_DONE)
    return reply
  }

  async #flush(sessions: readonly Session[]): Promise<void> {
    const self = this.#self
    using fd = self.anonymousFd(self.inodes.root, OpenFlag.DIRECTORY)
    const args = { fd, datasync: false, xdata: new Dict().setInt(SYNC_WHOLE_BRICK, 1) }
    await this.#announcing(sessions, () => self.child.fsyncdir(ROOT_CTX, args))
  }

  /** Adds this translator's rule to the reply to a subscription (core/change-watch.ts). */
  #withRules(reply: { xdata?: Dict }): object {
    const rules = reply.xdata?.getNumber(WATCH_RULES_KEY)
    if (rules !== undefined && this.#callers.replacesIdentities)
      reply.xdata?.setUint(WATCH_RULES_KEY, rules | BrickRules.IDENTITY)
    return reply
  }

  #compound(call: IncomingCall<readonly CompoundStep[]>): void {
    const client = this.#clientOf(call)
    if (client === undefined) return
    const { session, brick } = client
    const { args: steps, credential } = call
    const run = async (ctx: Ctx): Promise<object> => {
      const reply = await runCompound({
        brick,
        session,
        ctx,
        credential,
        callers: this.#callers,
        liveness: this.#liveness,
        fence: this.#fence,
        steps,
      })
      // The client may have disconnected while locks were being granted to it.
      if (session.closed) this.dropLocks(session)
      return reply
    }
    this.#run(call, session, mayWait(steps), run)
  }

  #batch(batches: Batches, call: IncomingCall): void {
    const client = this.#clientOf(call)
    if (client === undefined) return
    const { session } = client
    const healing = ({ gfid }: Inode): void => this.#liveness.heals.note(gfid, session.client)
    this.#run(call, session, false, ctx =>
      batches.run({ ...client, ctx, healing }, call.row, call.args),
    )
  }

  /** The call's client. Rejects the call if the connection has not been admitted. */
  #clientOf(call: IncomingCall): Client | undefined {
    const client = call.connection.session as Client | undefined
    if (client === undefined) call.refuse(AcceptStatus.GARBAGE_ARGS)
    return client
  }

  /** Runs a call and replies. `waits`: it may block until another owner unlocks. */
  #run(
    call: IncomingCall,
    session: Session,
    waits: boolean,
    run: (ctx: Ctx) => Promise<object>,
  ): void {
    if (session.priorityOf(call.credential) === 'client') this.#throttle.clientSeen = true
    this.#checkPause()
    if (session.rejects(call.row, call.args))
      return call.reply(structureOf(call.row, NOT_CONNECTED))
    if (waits) {
      if (
        session.waiting >= WAITING_LOCKS_MAX ||
        session.waitingBytes + call.size > WAITING_BYTES_MAX
      ) {
        call.reply(structureOf(call.row, failure(Errno.ENOLCK)))
        return
      }
      session.waiting += 1
      session.waitingBytes += call.size
    } else session.begun()
    const startedAt = this.activity.samplers > 0 ? this.#self.env.clock.monotonic() : undefined
    const running = attempt(() => this.#asCaller(call, session, run))
    if (startedAt !== undefined) this.activity.count(session, waits, running, startedAt)
    running.then(
      result => {
        if (waits) this.#waited(call, session, result)
        else session.ended()
        if (this.#flusher?.lacks(session) === true && isChange(call)) this.#flusher.changed(session)
        // A fence fails blocked locks with EAGAIN, which the client would take for contention.
        call.reply(
          structureOf(
            call.row,
            waits && session.rejects(call.row, call.args) ? NOT_CONNECTED : result,
          ),
        )
      },
      (bug: unknown) => {
        if (waits) this.#waited(call, session, UNSUPPORTED)
        else session.ended()
        this.failWith(call, bug)
      },
    )
  }

  #asCaller(
    call: IncomingCall,
    session: Session,
    run: (ctx: Ctx) => Promise<object>,
  ): Promise<object> {
    const { credential, row, args } = call
    const identity = this.#callers.identify(credential, session.trusted)
    const turn = this.#diskQueue?.enter(
      session,
      Array.isArray(args) ? (args as CompoundStep[]) : [call],
    )
    const { fences, heldUntil } = session
    if (turn === undefined && heldUntil === undefined && !(identity instanceof Promise))
      return run(session.ctx(credential, identity))
    return Promise.all([identity, turn, heldUntil]).then(([resolved]) =>
      session.rejects(row, args, fences) ? NOT_CONNECTED : run(session.ctx(credential, resolved)),
    )
  }

  /** Accounts for a completed lock request. */
  #waited(call: IncomingCall, session: Session, result: object): void {
    session.waiting -= 1
    session.waitingBytes -= call.size
    assert(session.waiting >= 0 && session.waitingBytes >= 0, 'a lock request ends once')
    // The lock was granted after the client disconnected or was fenced.
    if (session.closed && !isFailure(result)) this.dropLocks(session)
    else if (session.fenced && !isFailure(result))
      session.whenIdle(() => this.#self.clientFenced(session.client))
  }

  /**
   * Handles a translator's exception. An assertion ends the process; others fail the call with EIO.
   */
  failWith(call: IncomingCall, bug: unknown): void {
    onBug(this.#self.env, `the fop ${call.row.name}`)(bug)
    call.reply(structureOf(call.row, failure(Errno.EIO)))
  }
}

/** A batch syncs its own changes. */
function isChange({ row, args }: { readonly row: AnyProcedure; readonly args: unknown }): boolean {
  if (Array.isArray(args)) return (args as CompoundStep[]).some(isChange)
  if (row === P.OPEN) return ((args as { flags: number }).flags & OpenFlag.TRUNC) !== 0
  return FOPS.has(row) && !onlyReads(row, args as object)
}

function isAnnounced({ args }: IncomingCall): boolean {
  const { xdata } = args as { xdata?: Dict }
  return xdata?.has(SYNC_ANNOUNCED) === true && xdata.has(SYNC_WHOLE_BRICK)
}

/** Calls `run`, turning a synchronous exception into a rejection. */
function attempt<R>(run: () => Promise<R>): Promise<R> {
  try {
    return run()
  } catch (bug) {
    return Promise.reject(bug as Error)
  }
}
