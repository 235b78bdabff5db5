/**
 * Revocations: withdrawn access that the committed definition still grants, because etcd has no
 * quorum or `pool recover` has used an older copy. A server saves these ids in
 * `pool/revocations.json`, enforces them, and passes them on in its heartbeats, until some server has
 * committed them. Revocations commute and are never undone, so they need no order.
 */

import { rmSync } from 'node:fs'
import { join } from 'node:path'
import * as z from 'zod'
import { type Definition, PeerState } from '../model/definition/definition.ts'
import { TOMBSTONES, withTombstones } from '../model/definition/tombstones.ts'
import type { LocalState } from '../store/local-state.ts'
import { commitFile, readIfPresent, StoreError } from '../system/files.ts'
import type { PoolStore } from './pool-store.ts'

/** Removes one kind of access that has any of the ids. Returns `definition` itself if there is none. */
export type Revoker = (definition: Definition, ids: readonly string[]) => Definition

export class Revocations {
  /** Features add theirs before the pool starts. */
  readonly revokers: Revoker[] = []
  /** Why the file is behind `pending`. A full disk must not keep a revocation from taking effect. */
  saveFailure: string | undefined
  readonly #state: LocalState
  readonly #file: string
  #pending: readonly string[]

  /** Throws StoreError when the file is damaged. */
  constructor(state: LocalState) {
    this.#state = state
    this.#file = join(state.copyFile.directory, 'revocations.json')
    const text = readIfPresent(this.#file) ?? '[]'
    try {
      this.#pending = z.array(z.string()).parse(JSON.parse(text))
    } catch (error) {
      throw new StoreError(`${this.#file} is truncated or damaged`, { cause: error })
    }
  }

  get pending(): readonly string[] {
    return this.#pending
  }

  /** The local copy without the revoked access. Every check of access reads this. */
  get enforced(): Definition {
    return this.#without(this.#state.definition, this.#pending)
  }

  /** Enforces the revocations on this server, also on its open connections. */
  add(ids: readonly string[]): void {
    const unknown = ids.filter(id => !this.#pending.includes(id))
    const added = this.#lackedBy(this.#state.definition, unknown)
    if (added.length === 0) return
    this.#save([...this.#pending, ...added])
    this.#state.accessChanged()
  }

  /** Saves the revocations that `next` lacks, before it replaces the local copy. Throws StoreError. */
  carryInto(next: Definition): void {
    const lost = this.#lackedBy(next, TOMBSTONES.read(this.#state.definition))
    this.#save([...new Set([...lost, ...this.#pending])])
    if (this.saveFailure !== undefined) throw new StoreError(this.saveFailure)
  }

  /** For a server that has left its pool. */
  clear(): void {
    this.#save([])
  }

  /** One attempt. Rejects with ManagementError while the pool has no quorum. */
  async commit(store: Pick<PoolStore, 'refresh' | 'update'>): Promise<void> {
    this.#dropCommitted()
    if (this.#pending.length === 0 || !this.#mayChange(this.#state.definition)) return
    // Waiting for quorum inside `update` would delay this server's commands.
    await store.refresh()
    await store.update(definition => {
      const lacked = this.#lackedBy(definition, this.#pending)
      if (lacked.length === 0 || !this.#mayChange(definition)) return undefined
      return withTombstones(this.#without(definition, lacked), lacked)
    })
    this.#dropCommitted()
  }

  /** A copy that is only in memory would lose them in a restart. */
  #dropCommitted(): void {
    const { definition, saveFailure } = this.#state
    const lacked =
      saveFailure === undefined ? this.#lackedBy(definition, this.#pending) : this.#pending
    if (lacked.length < this.#pending.length || this.saveFailure !== undefined) this.#save(lacked)
  }

  #without(definition: Definition, ids: readonly string[]): Definition {
    if (ids.length === 0) return definition
    return this.revokers.reduce((rest, revoke) => revoke(rest, ids), definition)
  }

  /** A definition that 0.2.0 has stored can have a tombstone and still grant that access. */
  #lackedBy(definition: Definition, ids: readonly string[]): string[] {
    return ids.filter(
      id =>
        !TOMBSTONES.read(definition).includes(id) || this.#without(definition, [id]) !== definition,
    )
  }

  /** Only a member commits. A definition without sections has no tokens, and must not get one here. */
  #mayChange({ peers, sections }: Definition): boolean {
    const membership = peers.get(this.#state.serverId)?.state ?? PeerState.MEMBER
    return membership === PeerState.MEMBER && sections.size > 0
  }

  #save(ids: readonly string[]): void {
    this.#pending = ids
    try {
      if (ids.length === 0) rmSync(this.#file, { force: true })
      else commitFile(this.#file, `${JSON.stringify(ids)}\n`)
      this.saveFailure = undefined
    } catch (error) {
      this.saveFailure = (error as Error).message
    }
  }
}
