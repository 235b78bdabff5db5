/**
 * Session: one admitted client of a brick, with its identity, open files and root directory.
 */

import { setMaxListeners } from 'node:events'
import {
  assert,
  type Ctx,
  type Fd,
  type Gfid,
  type Iatt,
  Level,
  type OpTime,
  type Priority,
  ROOT_GFID,
  type Timer,
} from '@ashlar/core'
import { type ClientNotice, type Identity, PARTNER_PROCESS, passesFence } from '@ashlar/formats'
import type { ServerConnection } from '@ashlar/transport'
import type { AnyProcedure, Credential } from '@ashlar/wire'
import { priorityOf } from '../throttle.ts'
import type { Applicant } from './authentication.ts'
import { FdTable, type FilesShare } from './fd-table.ts'
import { ReadBudget } from './read-budget.ts'

const BACKGROUND_PROCESSES: ReadonlyMap<string, Priority> = new Map([
  ['rebalance', 'rebalance'],
  ['glustershd', 'heal'],
])

export class Session {
  readonly connection: ServerConnection
  /** The client's `process-uuid`: `Ctx.client` of everything it does. */
  readonly client: string
  /** Its credentials and address, which are checked again when the auth rules change. */
  readonly applicant: Applicant
  readonly fds: FdTable
  readonly reads = new ReadBudget()
  /** Gfid of the directory that the client sees as root; undefined: the volume's own root. */
  readonly rootGfid: Gfid | undefined
  /** From SETVOLUME, for `volume status clients`. */
  readonly processName: string
  /** Of all requests of a background process, some of which have no special pid. */
  readonly #priority: Priority | undefined
  readonly version: string
  readonly opVersion: number
  /** The protocol level that the client shares with this brick. */
  readonly level: number
  /** False for GlusterFS's clients. */
  readonly isAshlar: boolean
  /** The client is the other brick of a pair. */
  readonly isPartner: boolean
  /** The client presented the volume's user name and password. */
  readonly trusted: boolean
  /** The volume has a password, and the client lacks it. */
  readonly outsider: boolean
  /** The client has read-only credentials, or the brick is a snapshot. */
  readOnly = false
  /** The generation of the client's volfile. Undefined for GlusterFS's clients. */
  brickGeneration: number | undefined
  /** The secret by which a later connection proves to be the same client's. Never shown or logged. */
  token: string | undefined
  notice: ClientNotice | undefined
  /** Disconnects the client when its credentials expire. */
  expiry: Timer | undefined
  /** The name that the client claims for its credentials. It is not verified, and grants nothing. */
  readonly announcedName: string | undefined
  readonly announcedFingerprint: string | undefined
  /** The client's `failover-timeout`; 0 if it takes no part in the liveness program. */
  failoverMs = 0
  /** The last serial number of `RecentHeals` that it has confirmed. */
  healSerial = 0
  /** It has lost the locks of replicate or disperse, and has not acknowledged that yet. */
  fenced = false
  fences = 0
  /** It only heals. Any other client may have an application's lock request waiting on another brick. */
  readonly isHealer: boolean
  /** Number of pending lock requests. */
  waiting = 0
  /** Length of those requests together. */
  waitingBytes = 0
  /** Aborted by a disconnect or a fence, which cancels the client's blocked requests. */
  #gone = new AbortController()
  #signal = this.#gone.signal
  #closed = false
  /** Number of running fops, excluding lock requests. */
  #running = 0
  #idleActions: (() => void)[] = []
  #heldUntil: Promise<unknown> | undefined

  constructor(options: {
    connection: ServerConnection
    client: string
    applicant: Applicant
    rootGfid: Gfid | undefined
    processName: string
    announcedName: string | undefined
    announcedFingerprint: string | undefined
    version: string
    opVersion: number
    level: number
    trusted: boolean
    outsider: boolean
    files: FilesShare
  }) {
    this.connection = options.connection
    this.client = options.client
    this.applicant = options.applicant
    this.rootGfid = options.rootGfid
    this.processName = options.processName
    this.#priority = BACKGROUND_PROCESSES.get(options.processName)
    this.isHealer = this.#priority === 'heal'
    this.announcedName = options.announcedName
    this.announcedFingerprint = options.announcedFingerprint
    this.version = options.version
    this.opVersion = options.opVersion
    this.level = options.level
    this.isAshlar = options.level > Level.GLUSTERFS
    this.isPartner = options.processName === PARTNER_PROCESS && options.trusted
    this.trusted = options.trusted
    this.outsider = options.outsider
    this.fds = new FdTable(options.files)
    // Every pending call may add a listener.
    setMaxListeners(0, this.#gone.signal)
  }

  get closed(): boolean {
    return this.#closed
  }

  /** The client has disconnected, and none of its fops is running. */
  get isDrained(): boolean {
    return this.#closed && this.#running === 0
  }

  /** Marks the client as disconnected. */
  close(): void {
    assert(!this.#closed, 'a session is cleaned up once')
    this.reads.end()
    this.expiry?.cancel()
    this.#closed = true
    this.#gone.abort()
  }

  fence(): void {
    const before = this.#gone
    this.fenced = true
    this.fences += 1
    this.#gone = new AbortController()
    this.#signal = this.#gone.signal
    setMaxListeners(0, this.#signal)
    before.abort()
  }

  /** True if a fop must fail with ENOTCONN, because the locks that protected it are released. `fences`: at its arrival. */
  rejects(row: AnyProcedure, args: unknown, fences = this.fences): boolean {
    return this.#closed || ((this.fenced || fences !== this.fences) && !passesFence(row.name, args))
  }

  /** Also true for an outsider's client-side heals. */
  isHealing({ pid }: Credential): boolean {
    return (this.#priority ?? priorityOf(pid)) === 'heal'
  }

  /** Counts a running fop. `ended` must follow. */
  begun(): void {
    assert(!this.#closed, 'no fop begins after its client has lost its locks by a disconnect')
    this.#running += 1
  }

  ended(): void {
    assert(this.#running > 0, 'a fop ends once, or locks would be dropped under a running one')
    this.#running -= 1
    if (this.#running > 0 || this.#idleActions.length === 0) return
    const actions = this.#idleActions
    this.#idleActions = []
    for (const action of actions) action()
  }

  /** Runs `action` when no fop of the session is running, immediately if none is. */
  whenIdle(action: () => void): void {
    if (this.#running === 0) action()
    else this.#idleActions.push(action)
  }

  /** Holds the next requests until the running fops of `earlier` have ended, so that none of those overwrites them. */
  runAfter(earlier: Session): void {
    if (earlier.#running === 0) return
    const idle = new Promise<void>(done => earlier.whenIdle(done))
    const held = Promise.all([this.#heldUntil, idle]).finally(() => {
      if (this.#heldUntil === held) this.#heldUntil = undefined
    })
    this.#heldUntil = held
  }

  /** Undefined if a request can run now. */
  get heldUntil(): Promise<unknown> | undefined {
    return this.#heldUntil
  }

  /** An outsider's requests must not use up the share of heals and rebalance. */
  priorityOf({ pid }: Credential): Priority {
    if (this.outsider) return 'client'
    return this.#priority ?? priorityOf(pid)
  }

  /** The context of a request, which runs as `identity`. */
  ctx(credential: Credential, { uid, gid, groups, privileges }: Identity): Ctx {
    const { pid, sec, nsec, flags } = credential
    const time: OpTime | undefined =
      this.readOnly || (flags === 0 && sec === 0 && nsec === 0) ? undefined : { flags, sec, nsec }
    const ctx: Ctx = {
      uid,
      gid,
      groups,
      // A negative pid bypasses read-only and the disk reserve: an outsider cannot claim one.
      pid: pid < 0 && this.outsider ? 0 : pid,
      lkOwner: credential.lkOwner,
      client: this.client,
      time,
      signal: this.#signal,
      priority: this.priorityOf(credential),
      lazy: false,
      guard: undefined,
    }
    const claimed = ctx.pid === pid ? ctx : { claimedPid: pid, ...ctx }
    return privileges === undefined ? claimed : { privileges, ...claimed }
  }

  /** Maps a client's gfid to the brick's. They differ for the root of a subdirectory mount. */
  inward(gfid: Gfid): Gfid {
    return this.rootGfid !== undefined && gfid === ROOT_GFID ? this.rootGfid : gfid
  }

  /** Maps a brick's gfid to the client's. */
  outwardGfid(gfid: Gfid): Gfid {
    return gfid === this.rootGfid ? ROOT_GFID : gfid
  }

  /** Attributes of the brick as the client sees them. */
  outward(stat: Iatt): Iatt {
    if (this.rootGfid === undefined || stat.gfid !== this.rootGfid) return stat
    const shown = stat.clone()
    shown.gfid = ROOT_GFID
    shown.ino = undefined
    return shown
  }

  /** Adds the fd to the table. Undefined if the table is full or the client has disconnected. */
  keep(fd: Fd, isReopen = false): number | undefined {
    const number = this.closed ? undefined : this.fds.add(fd, isReopen)
    if (number === undefined) fd.unref()
    else fd.bind()
    return number
  }
}
