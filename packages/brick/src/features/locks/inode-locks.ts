/** InodeLocks: all locks on one inode, by kind and domain. */

import { assert, claimsToHeal, type Ctx, Errno, type Inode } from '@ashlar/core'
import { isAboveSets, isSetDomain } from '@ashlar/formats'
import type { ClientLocks } from './client-locks.ts'
import { ENTRY_RULES, type EntryLock } from './entry-locks.ts'
import { LockDomain } from './lock-domain.ts'
import { PosixLocks } from './posix-locks.ts'
import { RANGE_RULES, type RangeLock } from './range-locks.ts'
import type { Contention, DomainHolder, Holder } from './waiting.ts'

interface Removal {
  readonly client: string
  /** Resumes the removal, or cancels it if `free` is false. */
  readonly go: (free: boolean) => void
  readonly contention: Contention
}

export class InodeLocks {
  readonly inode: Inode
  readonly posix: PosixLocks
  /** By `canonicalDomain`, as are the entry locks. */
  readonly ranges = new Map<string, LockDomain<RangeLock>>()
  readonly entries = new Map<string, LockDomain<EntryLock>>()
  /** Removals that wait until no other client holds an inodelk. */
  #removals: Removal[] = []
  #held = false
  readonly #clients: ClientLocks

  constructor(inode: Inode, clients: ClientLocks) {
    this.inode = inode
    this.posix = new PosixLocks(clients)
    this.#clients = clients
  }

  range(domain: string): LockDomain<RangeLock> {
    return this.ranges.getOrInsertComputed(domain, () => new LockDomain(RANGE_RULES, this.#clients))
  }

  entry(domain: string): LockDomain<EntryLock> {
    return this.entries.getOrInsertComputed(
      domain,
      () => new LockDomain(ENTRY_RULES, this.#clients),
    )
  }

  /** Call after any change: pins a locked inode, drops empty domains, and resumes removals. */
  settle(): void {
    this.posix.settle()
    for (const [domain, locks] of this.ranges) if (locks.empty) this.ranges.delete(domain)
    for (const [domain, locks] of this.entries) if (locks.empty) this.entries.delete(domain)
    const held = !this.posix.empty || this.ranges.size > 0 || this.entries.size > 0
    if (held !== this.#held) {
      this.#held = held
      if (held) this.inode.table.ref(this.inode)
      else this.inode.table.unref(this.inode)
    }
    if (this.#removals.length === 0) return
    const ready = this.#removals.filter(removal => !this.#lockedByOthers(removal.client))
    this.#removals = this.#removals.filter(removal => !ready.includes(removal))
    assert(held || this.#removals.length === 0, 'a removal waits for an inode without locks')
    for (const removal of ready) removal.go(true)
    // Notify holders that were granted their lock after the removal began to wait.
    for (const removal of this.#removals) this.#notifyHolders(removal)
  }

  /**
   * Resolves when no other client's inodelk blocks the inode's removal. Current holders get a
   * contention upcall, and so do later ones. Unlike on GlusterFS bricks, the locks of distribute,
   * stripe and shard do not block it, which would deadlock: their holder next waits for replicate's locks, which the
   * remover holds.
   *
   * Returns false if the caller has disconnected meanwhile. A client's locks stay until its last
   * fop has ended, so two disconnected clients would otherwise wait for each other for ever.
   */
  async removable(
    { client, signal }: Pick<Ctx, 'client' | 'signal'>,
    contention: Contention,
  ): Promise<boolean> {
    if (!this.#lockedByOthers(client)) return true
    if (signal?.aborted === true) return false
    let giveUp = (): void => {}
    const free = await new Promise<boolean>(go => {
      const removal = { client, go, contention }
      giveUp = () => {
        this.#removals = this.#removals.filter(each => each !== removal)
        go(false)
      }
      signal?.addEventListener('abort', giveUp)
      this.#removals.push(removal)
      this.#notifyHolders(removal)
    })
    signal?.removeEventListener('abort', giveUp)
    return free
  }

  #notifyHolders({ client, contention }: Removal): void {
    for (const [domain, locks] of this.ranges) {
      if (isAboveSets(domain)) continue
      for (const lock of locks.granted) if (blocksRemoval(lock, client)) contention(lock)
    }
  }

  #lockedByOthers(client: string): boolean {
    for (const [domain, locks] of this.ranges) {
      if (isAboveSets(domain)) continue
      if (locks.granted.some(lock => blocksRemoval(lock, client))) return true
    }
    return false
  }

  /** Calls `visit` for each lock of replicate or disperse, and again with each request that it blocks. */
  visitSetLocks(visit: (lock: Holder, waiter?: Pick<Holder, 'client' | 'pid'>) => void): void {
    const inDomain = <L extends DomainHolder>(locks: LockDomain<L>): void => {
      for (const lock of locks.granted) visit(lock)
      for (const waiter of locks.blocked) {
        visit(waiter)
        for (const lock of locks.blockersOf(waiter)) visit(lock, waiter)
      }
    }
    for (const [domain, locks] of this.entries) if (isSetDomain(domain)) inDomain(locks)
    for (const [domain, locks] of this.ranges) {
      if (!isSetDomain(domain)) continue
      inDomain(locks)
      for (const { client } of this.#removals)
        for (const lock of locks.granted)
          if (blocksRemoval(lock, client)) visit(lock, { client, pid: 0 })
    }
  }

  withdraw(lock: DomainHolder): void {
    for (const locks of [...this.ranges.values(), ...this.entries.values()])
      locks.clear(each => each === lock, { blocked: false, granted: true })
  }

  dropSetLocks(client: string): void {
    for (const [domain, locks] of [...this.ranges, ...this.entries])
      if (isSetDomain(domain)) locks.dropClient(client)
  }

  dropClient(client: string): void {
    for (const locks of this.ranges.values()) locks.dropClient(client)
    for (const locks of this.entries.values()) locks.dropClient(client)
    this.posix.refuse(lock => lock.client === client, Errno.EAGAIN)
    this.posix.drop(lock => lock.client === client && lock.claimant === undefined)
    this.#removals = this.#removals.filter(removal => {
      if (removal.client === client) removal.go(false)
      return removal.client !== client
    })
    this.settle()
  }
}

/**
 * True if the caller's removals wait for inodelks, and its inodelks block removals. A heal removes entries while it
 * holds locks, so two heals would deadlock. An untrusted client gains nothing by claiming one: these locks are advisory.
 */
export function ordersRemovals(ctx: Ctx): boolean {
  return ctx.pid >= 0 && !claimsToHeal(ctx)
}

function blocksRemoval(lock: RangeLock, client: string): boolean {
  return lock.client !== client && lock.blocksRemovals
}
