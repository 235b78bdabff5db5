/** Accounts: a brick's counted directories, their scans, and the accounts above each directory. */

import { type Gfid, gfidText, haltOnAssertion, isInternalEntry, ROOT_GFID } from '@ashlar/core'
import { LRUCache } from 'lru-cache'
import type { Brick } from '../posix/brick.ts'
import { Account } from './account.ts'
import { DeletedFiles } from './deleted-files.ts'
import { addUsage } from './protocol.ts'
import { Scan, type UsageOf } from './scan.ts'

const CACHED_DIRECTORIES_MAX = 65_536
/** A chain of parents longer than this is a loop. */
const DEPTH_MAX = 4096
/** Each running scan holds a descriptor and a bitmap. */
const SCANS_MAX = 4
const NONE: readonly Account[] = []

export class Accounts {
  readonly deleted: DeletedFiles
  readonly #brick: Brick
  readonly #usageOf: UsageOf
  readonly #accounts = new Map<Gfid, Account>()
  readonly #above = new LRUCache<Gfid, readonly Account[]>({
    // With `max` the cache would allocate its whole capacity, also on a brick without quota.
    maxSize: CACHED_DIRECTORIES_MAX,
    sizeCalculation: () => 1,
  })
  readonly #due = new Set<Account>()
  #scans = 0
  /** Called after each scan. */
  readonly #listeners = new Set<() => void>()

  constructor(brick: Brick, usageOf: UsageOf) {
    this.#brick = brick
    this.#usageOf = usageOf
    this.deleted = new DeletedFiles(brick, parents => this.containing(parents))
  }

  get(gfid: Gfid): Account | undefined {
    return this.#accounts.get(gfid)
  }

  all(): Account[] {
    return [...this.#accounts.values()]
  }

  /** The caller starts the scan of a new account. */
  open(gfid: Gfid): Account {
    const account = new Account(gfid)
    this.#accounts.set(gfid, account)
    this.#regroup()
    return account
  }

  /** The directory's account, which is opened and scanned if there is none. */
  request(gfid: Gfid): Account {
    let account = this.get(gfid)
    if (account === undefined) {
      account = this.open(gfid)
      this.recount(account)
    }
    account.requestedAt = this.#brick.self.env.clock.monotonic()
    return account
  }

  close(account: Account): void {
    this.#cancel(account)
    this.#accounts.delete(account.gfid)
    this.#above.clear()
  }

  /** The accounts of a directory and of its ancestors, nearest first. */
  above(directory: Gfid): readonly Account[] {
    if (this.#accounts.size === 0) return NONE
    const chain: Gfid[] = []
    let at = directory
    let found = this.#above.get(at)
    while (found === undefined) {
      chain.push(at)
      if (at === ROOT_GFID) break
      const handle = this.#brick.handles.readDirectoryHandle(at)
      if (typeof handle === 'number' || chain.length > DEPTH_MAX) return NONE
      if (handle.parent === ROOT_GFID && isInternalEntry(handle.name)) break
      at = handle.parent
      found = this.#above.get(at)
    }
    found ??= NONE
    for (const gfid of chain.toReversed()) {
      const own = this.#accounts.get(gfid)
      if (own !== undefined) found = [own, ...found]
      this.#above.set(gfid, found)
    }
    return found
  }

  /** The accounts that contain an inode with these parents, each once. */
  containing(parents: readonly Gfid[]): readonly Account[] {
    if (parents.length === 1) return this.above(parents[0] as Gfid)
    return [...new Set(parents.flatMap(parent => this.above(parent)))]
  }

  /** A deleted directory's gfid can return under another parent. */
  forgetDirectory(gfid: Gfid): void {
    this.#above.delete(gfid)
  }

  /** A subdirectory of `parent` was deleted with its contents, which may have had limits. */
  discardTree(parent: Gfid): void {
    this.#regroup()
    this.deleted.bequeath(parent)
    const { handles } = this.#brick
    for (const account of this.all())
      if (this.above(parent).includes(account) || handles.directory(account.gfid) < 0)
        this.recount(account)
  }

  moveDirectory(gfid: Gfid, ino: number | bigint, from: Gfid, to: Gfid): void {
    if (from !== to) this.#regroup()
    const [left, entered] = [this.above(from), this.above(to)]
    const moved = this.get(gfid)
    for (const account of new Set([...left, ...entered])) {
      const sign = Number(entered.includes(account)) - Number(left.includes(account))
      if (sign === 0) {
        account.scan?.include(ino, gfid)
        continue
      }
      if (moved !== undefined) addUsage(account.counted, moved.treeUsage, sign)
      if (moved?.exact !== true || moved.hasLinks || !account.exact) this.recount(account)
    }
  }

  recount(account: Account): void {
    this.#cancel(account)
    account.exact = false
    this.#due.add(account)
    this.#startScans()
  }

  isCounting(account: Account): boolean {
    return account.scan !== undefined || this.#due.has(account)
  }

  /** Resolves when none of the accounts is being counted, or after `ms`. */
  async counted(accounts: readonly Account[], ms: number): Promise<void> {
    const done = (): boolean => !accounts.some(account => this.isCounting(account))
    if (ms === 0 || done()) return
    await new Promise<void>(resolve => {
      const finish = (): void => {
        timer.cancel()
        this.#listeners.delete(listener)
        resolve()
      }
      const listener = (): void => (done() ? finish() : undefined)
      const timer = this.#brick.self.env.clock.after(ms, finish)
      this.#listeners.add(listener)
    })
  }

  /** The accounts above some directories have changed. */
  #regroup(): void {
    this.#above.clear()
    this.deleted.regroup()
  }

  #cancel(account: Account): void {
    if (account.scan !== undefined) account.scan.cancelled = true
    account.scan = undefined
    this.#due.delete(account)
  }

  #startScans(): void {
    for (const account of this.#due) {
      if (this.#scans >= SCANS_MAX) return
      this.#due.delete(account)
      void this.#scan(account)
    }
  }

  async #scan(account: Account): Promise<void> {
    const { env } = this.#brick.self
    let scan: Scan | undefined
    this.#scans += 1
    try {
      scan = new Scan(this.#brick, account.gfid, this.#usageOf)
      account.scan = scan
      const running = scan
      await running.run(() => {
        account.counted = running.usage
        account.hasLinks = running.hasLinks
        account.unreadable = running.unreadable
        account.exact = true
        account.scan = undefined
      })
    } catch (error) {
      haltOnAssertion(env, error)
      const [gfid, reason] = [gfidText(account.gfid), (error as Error).message]
      env.log.error('the usage of a directory cannot be counted', { gfid, reason })
      if (account.scan === scan) account.scan = undefined
    }
    this.#scans -= 1
    this.#startScans()
    for (const listener of this.#listeners) listener()
  }
}
