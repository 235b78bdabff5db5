/**
 * ClientRecords: what a brick knows of its clients across their connections and its own restarts. It
 * tells a returning client whether another can have held its locks. The README of
 * xlators/src/cluster/shared/posix-locks has the design.
 */

import { type Clock, type Errno, exceeds, type Gfid, type Limited, type Timer } from '@ashlar/core'
import { GrantHistory, type LockedRange } from './grant-history.ts'

/** After its start, a brick waits at most this long for the clients that had locks. */
const GRACE_MS = 10_000
/** A power failure closes no connection, and a client can need 20 s to find that out. */
const GRACE_AFTER_POWER_FAILURE_MS = 30_000
/** For so long after the seal of a move, the destination is certainly still in its grace period. */
const SEAL_HOLDS_MS = GRACE_MS - 2000
/**
 * Absent holders: as many as a brick has connections. Beyond this, the one that left first is forgotten, and the
 * brick vouches for none of its locks. Idle clients have a limit of their own, so that they displace no holder.
 */
export const AWAY_MAX = 16_384

/** Stored for a while in place of the absent clients whose records a grant has removed. They may have open files. */
const UNRECORDED = '0'.repeat(32)

/** `holder`: the client has had a lock since it last recovered. */
export type StoredClient = 'idle' | 'holder'

/** A stored client has been connected whenever the brick has granted a lock since it last recovered. */
export interface ClientStore {
  /** By token, as of the brick's start. */
  readonly found: ReadonlyMap<string, StoredClient>
  readonly hasLostPower: boolean
  set(token: string, state: StoredClient | undefined): void
  /** Makes new holders and removals durable; undefined if they are. Only a removal can cause an errno. */
  sync(): Promise<Errno> | undefined
  /** The brick stops, and its clients will return to the next process. */
  close(): void
}

export class ClientRecords {
  readonly #clock: Clock
  readonly #history: GrantHistory
  readonly #env: Limited
  #store: ClientStore | undefined
  /** By `Ctx.client`, while the brick has any state of that connection. */
  readonly #tokens = new Map<string, string>()
  /** The clients that are connected and have recovered. */
  readonly #present = new Map<string, StoredClient>()
  /** The others, each with the serial number of the last grant before it left. */
  readonly #away = new Map<string, number>()
  /** The same by their last state, in the order in which they left. */
  readonly #awayAs = { idle: new Set<string>(), holder: new Set<string>() }
  readonly #storedAway = new Set<string>()
  readonly #reclaiming = new Set<string>()
  /** The holders for which the grace period lasts. */
  readonly #awaited = new Set<string>()
  /** The clients of the previous process that have not reopened their files. */
  readonly #openers = new Set<string>()
  #openersUntil = Number.NEGATIVE_INFINITY
  #retentionMs: () => number = () => 0
  #unrecordedTimer: Timer | undefined
  #grace: PromiseWithResolvers<void> | undefined
  #graceTimer: Timer | undefined
  #stopped = false
  #sealedAt: number | undefined

  constructor(clock: Clock, env: Limited = {}) {
    this.#history = new GrantHistory(env)
    this.#clock = clock
    this.#env = env
  }

  /** Without a store, the brick knows no client after a restart. */
  open(store: ClientStore): void {
    this.#store = store
    // The record of a client without locks is not synced.
    if (store.hasLostPower) this.#openers.add(UNRECORDED)
    for (const [token, state] of store.found) {
      this.#openers.add(token)
      if (token !== UNRECORDED) this.#markAway(token, state)
      if (state === 'holder') this.#awaited.add(token)
    }
    if (this.#awaited.size === 0) return
    this.#grace = Promise.withResolvers()
  }

  /** Call when clients can connect. `retentionMs` is the time for which an absent client keeps its open files. */
  start(retentionMs: () => number): void {
    this.#retentionMs = retentionMs
    this.#openersUntil = this.#clock.monotonic() + retentionMs()
    if (this.#openers.has(UNRECORDED)) this.#storeUnrecorded()
    const ms = this.#store?.hasLostPower === true ? GRACE_AFTER_POWER_FAILURE_MS : GRACE_MS
    if (this.#grace !== undefined) this.#graceTimer = this.#clock.after(ms, () => this.#endGrace())
  }

  /** From now on no lock may be granted: the release of one client's locks would pass them to the next. */
  stop(): void {
    this.#stopped = true
    this.#unrecordedTimer?.cancel()
    this.#store?.close()
    this.#endGrace()
  }

  get stopped(): boolean {
    return this.#stopped
  }

  /** A move copies these records to its destination, which would not learn of any later grant. */
  seal(): void {
    this.#sealedAt ??= this.#clock.monotonic()
  }

  unseal(): void {
    this.#sealedAt = undefined
  }

  get sealed(): boolean {
    return this.#sealedAt !== undefined
  }

  /** True if the destination of a move may by now have granted a lock that a client holds here. */
  get superseded(): boolean {
    return this.#clock.monotonic() - (this.#sealedAt ?? Number.POSITIVE_INFINITY) > SEAL_HOLDS_MS
  }

  /** Resolves when the grace period ends; undefined outside it. */
  get grace(): Promise<void> | undefined {
    return this.#grace?.promise
  }

  /** True while any file may be open for a client that has not returned since the start. */
  get awaitsOpeners(): boolean {
    return this.#openers.size > 0 && this.#clock.monotonic() < this.#openersUntil
  }

  /** The clients that are connected, by token. */
  get present(): ReadonlyMap<string, StoredClient> {
    return this.#present
  }

  tokenOf(client: string): string | undefined {
    return this.#tokens.get(client)
  }

  /** True for two connections of one client. */
  isPredecessor(earlier: string, client: string): boolean {
    const token = this.#tokens.get(client)
    return earlier !== client && token !== undefined && this.#tokens.get(earlier) === token
  }

  admitted(client: string, token: string): void {
    this.#tokens.set(client, token)
  }

  /** The connection has no files or locks left. */
  forget(client: string): void {
    this.#tokens.delete(client)
  }

  /** The client has reclaimed all that it could. */
  recovered(token: string): void {
    if (this.#present.has(token)) return
    this.#openers.delete(token)
    this.#endAbsence(token)
    this.#setPresent(token, this.#reclaiming.delete(token) ? 'holder' : 'idle')
    if (this.#awaited.delete(token) && this.#awaited.size === 0) this.#endGrace()
  }

  left(token: string, { forGood }: { forGood: boolean }): void {
    this.#reclaiming.delete(token)
    const state = this.#present.get(token)
    if (this.#stopped || state === undefined) return
    this.#present.delete(token)
    if (forGood) this.#store?.set(token, undefined)
    else this.#markAway(token, state)
  }

  /** True if no lock that conflicts with `lock` has been granted, or found free, while the client was away. */
  isUnbroken(client: string, gfid: Gfid, lock: LockedRange): boolean {
    const since = this.#away.get(this.#tokens.get(client) ?? '')
    return since !== undefined && !this.#history.mayConflict(since, gfid, lock)
  }

  /** A reclaim can be part of no new holder's quorum, so the history omits it. */
  reclaimed(client: string): void {
    const token = this.#tokens.get(client)
    if (token === undefined) return
    if (this.#present.has(token)) this.#markHolder(token)
    else this.#reclaiming.add(token)
  }

  /** Records a new lock. The client must not learn of it before the result has resolved to 0. */
  granted(client: string, gfid: Gfid, lock: LockedRange): Promise<Errno> | undefined {
    this.#markHolder(this.#tokens.get(client) ?? '')
    return this.foundFree(gfid, lock)
  }

  /** Like `granted`, for a program's query that has met no conflicting lock. */
  foundFree(gfid: Gfid, lock: LockedRange): Promise<Errno> | undefined {
    if (this.#away.size > 0) this.#history.add(gfid, lock)
    if (this.#storedAway.size > 0) this.#storeUnrecorded()
    for (const token of this.#storedAway) this.#store?.set(token, undefined)
    this.#storedAway.clear()
    return this.#store?.sync()
  }

  #storeUnrecorded(): void {
    this.#store?.set(UNRECORDED, 'idle')
    this.#unrecordedTimer?.cancel()
    this.#unrecordedTimer = this.#clock.after(this.#retentionMs(), () =>
      this.#store?.set(UNRECORDED, undefined),
    )
  }

  #markHolder(token: string): void {
    if (this.#present.get(token) === 'idle') this.#setPresent(token, 'holder')
  }

  #setPresent(token: string, state: StoredClient): void {
    this.#present.set(token, state)
    this.#store?.set(token, state)
  }

  #markAway(token: string, state: StoredClient): void {
    this.#away.set(token, this.#history.serial)
    this.#storedAway.add(token)
    const peers = this.#awayAs[state].add(token)
    const isFull =
      state === 'idle' ? exceeds(this.#env, 'absentIdleClients', peers.size) : peers.size > AWAY_MAX
    if (!isFull) return
    const oldest = peers.values().next().value as string
    this.#endAbsence(oldest)
    this.#store?.set(oldest, undefined)
  }

  #endAbsence(token: string): void {
    this.#away.delete(token)
    this.#awayAs.idle.delete(token)
    this.#awayAs.holder.delete(token)
    this.#storedAway.delete(token)
    if (this.#away.size === 0) this.#history.clear()
  }

  #endGrace(): void {
    this.#graceTimer?.cancel()
    this.#grace?.resolve()
    this.#grace = undefined
  }
}
