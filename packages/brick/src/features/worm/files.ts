/**
 * Reads the retention of a file, and stores its commit and its expiry. There is no timer and no
 * cache: each guarded fop reads the xattrs, and makes the transition that is due.
 */

import {
  type ContextKey,
  type Ctx,
  Dict,
  Errno,
  type Failure,
  type Fd,
  hasLinktoMode,
  type Iatt,
  type Inode,
  inodeLoc,
  LINKTO_KEY,
  Mutex,
  ROOT_CTX,
  SetAttr,
  SpecialPid,
  UNSEALED_KEY,
} from '@ashlar/core'
import {
  CREATOR_KEY,
  hasFlag,
  parseStartTime,
  parseState,
  printState,
  type RetentionState,
  START_TIME_KEY,
  STATE_KEY,
  StateFlag,
  WORM_FILE_KEY,
  WORM_KEYS,
} from './format.ts'
import type { Self } from './options.ts'

/** A request's time is used if it is this close to the brick's, so that replicas decide identically. */
const SKEW_SECONDS_MAX = 2
/** The end of retention is clamped to this, which ext4 can still store: the year 2446. */
const END_SECONDS_MAX = 15_000_000_000

export interface WormFile {
  readonly ok: true
  readonly inode: Inode
  readonly stat: Iatt
  /** A linkto file, which holds no data of its own and is never protected. */
  readonly linkto: boolean
  /** Undefined unless the file was created under file-level WORM. */
  readonly startTime: number | undefined
  /** Undefined before the commit. */
  readonly state: RetentionState | undefined
  /** Geo-replication has created the file, and has neither sealed nor committed it. */
  readonly unsealed: boolean
  /** The value of `CREATOR_KEY`. */
  readonly createdBy?: Buffer | undefined
}

/** The state of an inode in memory. */
export class Activity {
  /** Serializes the transitions, each of which writes the atime and an xattr. */
  readonly mutex = new Mutex()
  /** The fd that created the file, until it is released or the file is committed. */
  creator: { readonly fd: Fd; readonly client: string } | undefined
  /** Until this second, a heal that has copied the state may still have to copy the atime. */
  awaitsAtimeUntil = 0
}

export class Files {
  readonly #self: Self
  readonly activities: ContextKey<Activity>

  constructor(self: Self) {
    this.#self = self
    this.activities = self.contextKey()
  }

  activity(inode: Inode): Activity {
    return this.activities.obtain(inode, () => new Activity())
  }

  /** The time of a request, in seconds. */
  timeOf({ time }: Ctx): number {
    const now = this.#self.env.clock.wall().sec
    return time !== undefined && Math.abs(time.sec - now) <= SKEW_SECONDS_MAX ? time.sec : now
  }

  /** Undefined if the inode has no name any more. */
  async read(inode: Inode): Promise<WormFile | Failure | undefined> {
    const wanted = new Dict().setInt(LINKTO_KEY, 0).setInt(UNSEALED_KEY, 0)
    for (const key of WORM_KEYS) wanted.setInt(key, 0)
    const reply = await this.#self.child.lookup(ROOT_CTX, { loc: inodeLoc(inode), xdata: wanted })
    if (!reply.ok) return isMissing(reply) ? undefined : reply
    const { stat, xdata = new Dict() } = reply
    const linkto = hasLinktoMode(stat) && xdata.has(LINKTO_KEY)
    const managed = stat.isRegular && !linkto && xdata.has(WORM_FILE_KEY)
    const state = managed ? xdata.getBytes(STATE_KEY) : undefined
    const startTime = managed ? parseStartTime(xdata.getBytes(START_TIME_KEY)) : undefined
    const unsealed = state === undefined && xdata.has(UNSEALED_KEY)
    const createdBy = xdata.getBytes(CREATOR_KEY)
    return {
      ok: true,
      inode,
      stat,
      linkto,
      unsealed,
      createdBy,
      startTime,
      state: state && parseState(state),
    }
  }

  /** Reads the file, and commits it or ends its retention if that is due. Needs the inode's mutex. */
  async evaluate(ctx: Ctx, inode: Inode): Promise<WormFile | Failure | undefined> {
    const { options, env } = this.#self
    const file = await this.read(inode)
    if (!file?.ok || file.startTime === undefined || !options['worm-file-level']) return file
    // Its times are the primary's, so it would count as idle while its data is still arriving.
    if (file.unsealed && isReceiver(ctx)) return file
    const { stat, state } = file
    const { creator, awaitsAtimeUntil } = this.activity(inode)
    if (state === undefined) {
      // An mtime in the future must not postpone the commit.
      const changed = Math.max(file.startTime, Math.min(stat.mtime, stat.ctime))
      const idle = Math.max(0, this.timeOf(ctx) - changed)
      const due = creator === undefined && idle >= options['auto-commit-period']
      return due ? this.commit(ctx, file) : file
    }
    // Only the brick's clock ends a retention.
    const over = env.clock.wall().sec >= Math.max(stat.atime, awaitsAtimeUntil)
    const expires = hasFlag(state, StateFlag.RETAINED) && !hasFlag(state, StateFlag.LEGAL_HOLD)
    return over && expires ? this.#expire(file, state) : file
  }

  /** Retains the file for the default period or until the second `until`, unless it is retained for longer. */
  async commit(ctx: Ctx, file: WormFile, until?: number): Promise<WormFile | Failure> {
    const { options } = this.#self
    const now = this.timeOf(ctx)
    const end = Math.min(until ?? now + options['default-retention-period'], END_SECONDS_MAX)
    const retained = hasFlag(file.state, StateFlag.RETAINED)
    if (retained && file.stat.atime >= end) return file
    const mode = options['retention-mode'] === 'relax' ? 0 : StateFlag.ENTERPRISE
    const before = retained ? (file.state?.flags ?? 0) : 0
    const flags = before | StateFlag.WORM | StateFlag.RETAINED | mode
    this.activity(file.inode).creator = undefined
    // The atime first: after a crash in between, the state with the old atime would have expired.
    const timed = await this.setTime(file, 'atime', end)
    if (!timed.ok) return timed
    return this.store(timed, {
      flags,
      period: end - now,
      autoCommit: options['auto-commit-period'],
    })
  }

  async #expire(file: WormFile, { flags, period }: RetentionState): Promise<WormFile | Failure> {
    const state = { flags: flags & ~StateFlag.RETAINED, period: 0, autoCommit: 0 }
    const stored = await this.store(file, state)
    return stored.ok ? this.setTime(stored, 'atime', file.stat.atime - period) : stored
  }

  async store(file: WormFile, state: RetentionState): Promise<WormFile | Failure> {
    const dict = new Dict().setString(STATE_KEY, printState(state))
    const args = { loc: inodeLoc(file.inode), dict, flags: 0 }
    const reply = await this.#self.child.setxattr(ownCtx(file.stat), args)
    return reply.ok ? { ...file, state } : reply
  }

  async setTime<F extends Pick<WormFile, 'inode' | 'stat'>>(
    file: F,
    time: 'atime' | 'mtime',
    sec: number,
  ): Promise<F | Failure> {
    const stat = Object.assign(file.stat.clone(), { [time]: sec, [`${time}Nsec`]: 0 })
    const valid = time === 'atime' ? SetAttr.ATIME : SetAttr.MTIME
    const args = { loc: inodeLoc(file.inode), stat, valid }
    // An mtime counts only up to the ctime.
    const reply = await this.#self.child.setattr(
      time === 'atime' ? ownCtx(stat) : { ...ROOT_CTX, time: { flags: 0, sec, nsec: 0 } },
      args,
    )
    if (!reply.ok) return reply
    if (time === 'atime') this.#self.notify({ kind: 'attributes-changed', gfid: file.inode.gfid })
    return { ...file, stat: reply.poststat }
  }
}

/** Leaves the ctime alone, which would otherwise differ between replicas. */
function ownCtx(stat: Iatt): Ctx {
  return { ...ROOT_CTX, time: { flags: 0, sec: Math.max(1, stat.ctime), nsec: stat.ctimeNsec } }
}

/** The receiver of geo-replication. Unlike self-heal it obeys another pool, so it is not exempt. */
export function isReceiver({ pid }: Ctx): boolean {
  return pid === SpecialPid.GSYNCD
}

export function isMissing({ errno }: Failure): boolean {
  return errno === Errno.ENOENT || errno === Errno.ESTALE
}
