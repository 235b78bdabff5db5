/** BrickQuota: the state of a brick while quota is enabled, and glusterd's requests to it. */

import { type ContextKey, Errno, errnoText, type Gfid, gfidText, ROOT_GFID } from '@ashlar/core'
import { gfidFrom, isDirectoryGfid } from '../disk.ts'
import type { Brick } from '../posix/brick.ts'
import type { Account } from './account.ts'
import type { Accounts } from './accounts.ts'
import { type Checkpoint, readCheckpoint, removeCheckpoint, writeCheckpoint } from './checkpoint.ts'
import { Enforcer } from './enforcer.ts'
import { decodeLimit, decodeUsage, encodeLimit, LIMIT_KEYS, SIZE_KEY, storedKey } from './format.ts'
import { directoryPath, HandBack } from './hand-back.ts'
import { Ledger } from './ledger.ts'
import type { Self } from './options.ts'
import {
  type Demand,
  largerUsage,
  type LimitKind,
  type LimitRecord,
  noUsage,
  type QuotaRequest,
  type QuotaSettings,
  type TotalsRequest,
  type UsageReport,
} from './protocol.ts'
import { Totals } from './totals.ts'
import type { TrackedFile } from './tracked.ts'
import { WriteOrder } from './write-order.ts'

const CHECKPOINT_MS = 30_000
/** An account without limits is closed when it has not been requested for this long. */
const UNLIMITED_KEPT_MS = 60_000

export class BrickQuota {
  readonly brick: Brick
  readonly ledger: Ledger
  readonly accounts: Accounts
  readonly enforcer: Enforcer
  readonly handBack: HandBack
  readonly writeOrder: WriteOrder
  readonly #totals: Totals
  #savedAt = 0
  /** The next request must write the checkpoint: a limit has changed. */
  #unsaved = false

  constructor(self: Self, brick: Brick, key: ContextKey<TrackedFile>) {
    this.brick = brick
    this.handBack = new HandBack(brick)
    this.ledger = new Ledger(brick, this.handBack, key)
    this.accounts = this.ledger.accounts
    this.writeOrder = new WriteOrder(self.env.clock)
    this.#totals = new Totals(self.env)
    this.enforcer = new Enforcer(self, this.accounts, this.#totals)
    this.#restore()
    this.handBack.flag(ROOT_GFID)
    this.#save(false, true)
  }

  async report(request: QuotaRequest): Promise<UsageReport[]> {
    const { accounts, brick } = this
    this.#configure(request.settings)
    const only = request.only && new Set(request.only)
    const selected = (): Account[] =>
      request.only?.flatMap(gfid => accounts.get(gfidFrom(gfid)) ?? []) ?? accounts.all()
    this.#setLimits(
      request.limits.filter(({ gfid }) => only?.has(gfid) ?? true),
      selected(),
    )
    if (request.urgent && request.settings.scale === 0) this.#totals.expire()
    const measured = request.measure.map(gfidFrom)
    const directories = measured.filter(gfid => isDirectoryGfid(brick, gfid))
    const wanted = new Set(directories.map(gfid => accounts.request(gfid)))
    const now = brick.self.env.clock.monotonic()
    for (const account of selected()) {
      if (request.recount?.includes(gfidText(account.gfid)) === true) accounts.recount(account)
      if (account.limits.size > 0) wanted.add(account)
      else if (now - account.requestedAt > UNLIMITED_KEPT_MS) accounts.close(account)
    }
    if (this.#unsaved || now - this.#savedAt > CHECKPOINT_MS) this.#save(false, this.#unsaved)
    await accounts.counted([...wanted], request.waitMs)
    return [
      ...[...wanted].flatMap(account => this.#directoryReport(account) ?? []),
      ...measured.flatMap(gfid => this.#fileReport(gfid) ?? []),
    ]
  }

  receive(request: TotalsRequest): Promise<Demand> {
    for (const { gfid, elsewhere } of request.totals) {
      const account = this.accounts.get(gfidFrom(gfid))
      if (account === undefined) continue
      account.elsewhere = request.complete ? elsewhere : largerUsage(elsewhere, account.elsewhere)
      account.summed = this.enforcer.estimate(account)
    }
    return this.#totals.receive(request)
  }

  /** The brick stops. */
  close(): void {
    this.#save(true, true)
    this.#shutDown()
  }

  /** Quota was disabled: the limits are erased. */
  disable(): void {
    this.#setLimits([])
    this.#shutDown()
    removeCheckpoint(this.brick)
  }

  #shutDown(): void {
    this.#totals.stop()
    for (const account of this.accounts.all()) this.accounts.close(account)
  }

  #configure(settings: QuotaSettings): void {
    const { version, sets, scale } = this.enforcer.settings
    // Quota was disabled and enabled again while this brick was down.
    if (settings.version !== version) this.#setLimits([])
    this.#unsaved ||=
      settings.version !== version || settings.sets !== sets || settings.scale !== scale
    this.enforcer.settings = settings
    this.handBack.version = settings.version
  }

  #restore(): void {
    const saved = readCheckpoint(this.brick)
    if (saved === undefined) return
    this.#configure(saved.settings)
    for (const { gfid, limits, usage, elsewhere, exact } of saved.accounts) {
      const account = this.accounts.open(gfidFrom(gfid))
      account.counted = usage
      account.elsewhere = elsewhere
      for (const record of limits) account.limits.set(record.kind, record)
      if (saved.foreign) this.#adopt(account)
      // The checkpoint is synced, but the xattrs are not.
      else if (saved.restored === true || this.brick.custody.lastStop === 'power-failure')
        for (const { kind, limit } of limits)
          if (limit !== null) this.#write(account, kind, encodeLimit(limit))
      account.exact = exact && !saved.foreign && saved.countsReserved === true
      if (!account.exact) this.accounts.recount(account)
    }
  }

  /** GlusterFS's xattrs have the limits, and an estimate of the usage. */
  #adopt(account: Account): void {
    account.counted = decodeUsage(this.#read(account, SIZE_KEY)) ?? noUsage()
    for (const record of account.limits.values()) {
      const limit = decodeLimit(this.#read(account, LIMIT_KEYS[record.kind])) ?? null
      account.limits.set(record.kind, { ...record, limit })
    }
  }

  /** `accounts` lose the limits that are not in `records`. */
  #setLimits(records: readonly LimitRecord[], accounts = this.accounts.all()): void {
    const wanted = new Set(records.map(({ gfid, kind }) => `${kind} ${gfid}`))
    for (const account of accounts) {
      for (const { gfid, kind } of account.limits.values()) {
        if (wanted.has(`${kind} ${gfid}`)) continue
        account.limits.delete(kind)
        this.#write(account, kind, undefined)
        this.#unsaved = true
      }
    }
    for (const record of records) this.#setLimit(record)
  }

  /** A limit that this brick has applied keeps the value of its xattr, which GlusterFS may have changed. */
  #setLimit(record: LimitRecord): void {
    const gfid = gfidFrom(record.gfid)
    let account = this.accounts.get(gfid)
    if (account === undefined) {
      // Also for a directory that is missing here: self-heal or a rebalance may create it.
      account = this.accounts.open(gfid)
      this.#adopt(account)
      this.accounts.recount(account)
    }
    const { kind, serial } = record
    const known = account.limits.get(kind)
    const stored = decodeLimit(this.#read(account, LIMIT_KEYS[kind]))
    const isNew = serial > 0 && serial !== known?.serial
    const limit = (isNew ? record.limit : undefined) ?? stored ?? record.limit
    const value = limit === null ? undefined : encodeLimit(limit)
    if (value !== undefined && (isNew || stored === undefined)) this.#write(account, kind, value)
    account.limits.set(kind, { ...record, limit })
    this.#unsaved ||= known?.serial !== serial
  }

  #read({ gfid }: Account, key: string): Buffer | number {
    const path = directoryPath(this.brick, gfid)
    if (path === undefined) return -1
    return this.brick.xattrs.get(path, storedKey(key, this.enforcer.settings.version))
  }

  #write({ gfid }: Account, kind: LimitKind, value: Buffer | undefined): void {
    const path = directoryPath(this.brick, gfid)
    const key = storedKey(LIMIT_KEYS[kind], this.enforcer.settings.version)
    if (path === undefined) return
    const { xattrs, self } = this.brick
    const result = value === undefined ? xattrs.remove(path, key) : xattrs.set(path, key, value, 0)
    if (result < 0 && result !== -Errno.ENODATA)
      self.env.log.error('cannot store a quota limit', {
        gfid: gfidText(gfid),
        error: errnoText(-result),
      })
  }

  #directoryReport(account: Account): UsageReport | undefined {
    const { handles } = this.brick
    const path = handles.pathOf(account.gfid)
    if (path === undefined) return undefined
    const handle = handles.readDirectoryHandle(account.gfid)
    return {
      gfid: gfidText(account.gfid),
      path,
      parents: typeof handle === 'number' ? [] : [gfidText(handle.parent)],
      usage: account.usage,
      counting: !account.exact,
      ...(account.unreadable > 0 && { unreadable: account.unreadable }),
      limits: [...account.limits.values()],
    }
  }

  /** Undefined for a directory or a linkto file. */
  #fileReport(gfid: Gfid): UsageReport | undefined {
    const file = this.ledger.file(this.brick.self.inodes.obtain(gfid))
    if (file === undefined || file.usage.files === 0) return undefined
    const parents = file.parents.map(gfidText)
    return {
      gfid: gfidText(gfid),
      path: '',
      parents,
      usage: file.usage,
      counting: false,
      limits: [],
    }
  }

  #save(clean: boolean, durably: boolean): void {
    const limited = this.accounts.all().filter(({ limits }) => limits.size > 0)
    const checkpoint: Checkpoint = {
      settings: this.enforcer.settings,
      countsReserved: true,
      accounts: limited.map(({ gfid, limits, treeUsage, elsewhere, exact, unreadable }) => ({
        gfid: gfidText(gfid),
        limits: [...limits.values()],
        usage: treeUsage,
        elsewhere,
        exact: clean && exact && unreadable === 0,
      })),
    }
    writeCheckpoint(this.brick, checkpoint, durably)
    this.#savedAt = this.brick.self.env.clock.monotonic()
    this.#unsaved = false
  }
}
