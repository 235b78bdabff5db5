/**
 * Link: the connection as the client's fops use it: calls with the caller's credential, remote fd
 * numbers, and the gfids of locs.
 */

import {
  type ContextKey,
  type Ctx,
  type Dict,
  Errno,
  failure,
  type Failure,
  type Fd,
  type Gfid,
  gfidText,
  type Loc,
  NULL_GFID,
  OpenFlag,
  SpecialPid,
  type XlatorSelf,
} from '@ashlar/core'
import { delegatorOf, passesFence, pidOnWire, privilegedGroups } from '@ashlar/formats'
import { NOT_CONNECTED } from '@ashlar/transport'
import { type Credential, fopProgram, type Procedure } from '@ashlar/wire'
import { credentialOf } from './caller.ts'
import type { Collected } from './compound.ts'
import type { Cookies } from './cookies.ts'
import { Guards, isLockRequest } from './guards.ts'
import type { ClientOptions } from './options.ts'
import type { Peer } from './peer.ts'
import { type RemoteFd, RemoteFds } from './remote-fd.ts'

/** Internal fops that a squashing GlusterFS brick permits only with a negative pid. */
const HOUSEKEEPING: ReadonlySet<string> = new Set(['MKNOD', 'MKDIR', 'SETATTR', 'SETXATTR'])

const UNSENT: Promise<Failure> = Promise.resolve(NOT_CONNECTED)
const LOCK_IN_DOUBT: Failure = Object.freeze(failure(Errno.EBADFD))

/** What every reply of program 400 begins with. */
interface Head {
  readonly ret: number
  readonly errno: number
  readonly xdata?: Dict | undefined
}

/** `__O_SYNC`: Linux's O_SYNC has this bit more than `GF_O_SYNC` of the wire. */
const SYNC_EXTRA = OpenFlag.SYNC & ~OpenFlag.DSYNC

/** Open flags as the wire has them (rpc/xdr/src/glusterfs3.h). */
export function openFlagsToWire(flags: number): number {
  return flags & ~SYNC_EXTRA
}

export class Link {
  readonly peer: Peer
  readonly cookies: Cookies
  readonly fds: RemoteFds
  readonly self: XlatorSelf<ClientOptions>
  /** Set while a compound's steps are collected. Calls are then added here instead of sent. */
  collecting: Collected | undefined
  readonly #guards: Guards

  constructor(self: XlatorSelf<ClientOptions>, peer: Peer, cookies: Cookies) {
    this.self = self
    this.peer = peer
    this.cookies = cookies
    this.fds = new RemoteFds(self.contextKey() as ContextKey<RemoteFd>)
    this.#guards = new Guards(this)
  }

  /** Calls a fop; a reply with op_ret −1 comes back as a failure. */
  call<Q, R extends Head>(row: Procedure<Q, R>, ctx: Ctx, args: Q): Promise<R | Failure> {
    const { peer } = this
    const isOpen = peer.ready && (!peer.liveness.fenced || passesFence(row.name, args))
    if (ctx.guard !== undefined && isLockRequest(args)) {
      const hold = this.#guards.locking(ctx, args, isOpen)
      if (hold !== undefined) return this.#send(row, ctx, args, () => hold.granted(args))
    } else if (ctx.guard !== undefined && isOpen) {
      const admitted = this.#guards.admit(row, ctx, args)
      return admitted === undefined ? UNSENT : this.#send(row, ctx, admitted)
    }
    return isOpen ? this.#send(row, ctx, args) : UNSENT
  }

  #send<Q, R extends Head>(
    row: Procedure<Q, R>,
    ctx: Ctx,
    args: Q,
    succeeded?: () => void,
  ): Promise<R | Failure> {
    return new Promise(resolve => {
      const { peer, collecting } = this
      const answer = (reply: R | Failure): void => {
        if ((reply as R).ret >= 0) {
          peer.cache.repliedAt = this.self.env.clock.monotonic()
          succeeded?.()
        }
        resolve((reply as R).ret < 0 ? this.#failed(row.name, ctx, args, reply) : reply)
      }
      if (collecting !== undefined) collecting.add(row, ctx, args, answer)
      else
        peer.rpc.ask(
          fopProgram,
          row,
          args,
          this.credential(ctx, row.name),
          ctx.lazy === true,
          answer,
        )
    })
  }

  /** EBADF is logged here, because write-behind may report it much later and to another fop. */
  #failed(fop: string, ctx: Ctx, args: unknown, { errno, xdata }: Head | Failure): Failure {
    if (errno === Errno.EBADF) {
      const { gfid = NULL_GFID, fd } = args as { gfid?: Gfid; fd?: number }
      this.self.env.log.warning('the brick rejected an fd', {
        fop,
        gfid: gfidText(gfid),
        fd,
        errno,
      })
    }
    const failed = failure(errno, xdata)
    // To a translator, a brick that has lost the lock is one that has disconnected.
    return this.#guards.noteRefusal(ctx, failed) ? NOT_CONNECTED : failed
  }

  credential(ctx: Ctx, fop = ''): Credential {
    const credential = credentialOf(ctx, this.self.options['send-gids'])
    const pid = pidOnWire(this.self.graph.process, ctx)
    if (pid !== ctx.pid) return { ...credential, pid }
    // A GlusterFS brick would mistake the privileges in the group list for gids.
    if (ctx.privileges !== undefined && ctx.uid !== 0 && this.peer.capabilities.isAshlar)
      return { ...credential, groups: privilegedGroups(ctx.privileges, credential.groups) }
    // An Ashlar brick lets a request on behalf of a user pass root-squash without a special pid.
    if (this.peer.capabilities.isAshlar || ctx.pid < 0 || !HOUSEKEEPING.has(fop)) return credential
    return delegatorOf(ctx) === undefined
      ? credential
      : { ...credential, pid: SpecialPid.NO_ROOT_SQUASH }
  }

  /** The fd's number on the brick. */
  fdNumber(fd: Fd): number {
    return this.collecting?.fdOf(fd) ?? this.fds.numberOf(fd)
  }

  /** Like `fdNumber`, for a change of data. A change that began before a reconnect may have lost its lock since. */
  writableNumber(fd: Fd): number | Failure {
    if (fd.lockLost) return LOCK_IN_DOUBT
    if (fd.lockGuards !== undefined)
      for (const guard of fd.lockGuards) if (guard.fences(this.peer.state)) return LOCK_IN_DOUBT
    return this.fdNumber(fd)
  }
}

/** The object's gfid, from the loc or its inode. */
export function gfidOf(loc: Loc): Gfid {
  return loc.gfid === NULL_GFID ? loc.inode.gfid : loc.gfid
}

export function parentGfidOf(loc: Loc): Gfid {
  return loc.pargfid === NULL_GFID && loc.parent !== undefined ? loc.parent.gfid : loc.pargfid
}
