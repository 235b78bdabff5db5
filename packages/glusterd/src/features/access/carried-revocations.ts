/**
 * CarriedRevocations: the revocations of tokens and clients that this server has and the pool's epoch lacks, because
 * `pool recover` has founded the epoch from an older copy. They stay in `pool/revocations.json`, and
 * this server rejects their holders, until it has committed them in the new epoch.
 */

import { rmSync } from 'node:fs'
import { join } from 'node:path'
import * as z from 'zod'
import type { PoolStore } from '../../pool/pool-store.ts'
import { type Definition, PeerState } from '../../model/definition/definition.ts'
import { commitFile, readIfPresent, StoreError } from '../../system/files.ts'
import type { LocalState } from '../../store/local-state.ts'
import { TOMBSTONES, TOMBSTONES_MAX, withRevoked } from './tokens.ts'

export class CarriedRevocations {
  readonly #state: LocalState
  readonly #file: string
  #hashes: readonly string[]

  /** Throws StoreError when the file is damaged. */
  constructor(state: LocalState) {
    this.#state = state
    this.#file = join(state.copyFile.directory, 'revocations.json')
    const text = readIfPresent(this.#file) ?? '[]'
    try {
      this.#hashes = z.array(z.string()).parse(JSON.parse(text))
    } catch (error) {
      throw new StoreError(`${this.#file} is truncated or damaged`, { cause: error })
    }
  }

  get hashes(): readonly string[] {
    return this.#hashes
  }

  /** Saves the revocations that `next` lacks, before it replaces the local copy. Throws StoreError. */
  carryInto(next: Definition): void {
    const known = new Set([...TOMBSTONES.read(this.#state.definition), ...this.#hashes])
    this.#save(lackedBy(next, [...known]).slice(-TOMBSTONES_MAX))
  }

  /** One attempt. Rejects with ManagementError while the pool has no quorum. */
  async commit(store: Pick<PoolStore, 'update'>): Promise<void> {
    if (this.#hashes.length === 0 || !this.#mayChange(this.#state.definition)) return
    await store.update(definition => {
      const lacked = lackedBy(definition, this.#hashes)
      if (lacked.length === 0 || !this.#mayChange(definition)) return undefined
      return withRevoked(definition, lacked)
    })
    // Another recovery may have replaced the definition since the commit.
    this.#save(lackedBy(this.#state.definition, this.#hashes))
  }

  /** Only a member commits. A definition without sections has no tokens, and must not get one here. */
  #mayChange({ peers, sections }: Definition): boolean {
    const membership = peers.get(this.#state.serverId)?.state ?? PeerState.MEMBER
    return membership === PeerState.MEMBER && sections.size > 0
  }

  #save(hashes: readonly string[]): void {
    if (hashes.length === 0) rmSync(this.#file, { force: true })
    else commitFile(this.#file, `${JSON.stringify(hashes)}\n`)
    this.#hashes = hashes
  }
}

function lackedBy(definition: Definition, hashes: readonly string[]): string[] {
  const tombstones = new Set(TOMBSTONES.read(definition))
  return hashes.filter(hash => !tombstones.has(hash))
}
