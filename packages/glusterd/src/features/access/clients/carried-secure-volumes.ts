/**
 * CarriedSecureVolumes: each `secure on` that this server has and the pool's epoch lacks, because
 * `pool recover` has founded the epoch from an older copy. As with Revocations, this server
 * enforces them from a file of its own until it has committed them in the new epoch.
 */

import { rmSync } from 'node:fs'
import { join } from 'node:path'
import {
  CLIENT_ACCESS,
  type ClientAccess,
  clientAccess,
} from '../../../model/definition/client-access.ts'
import { type Definition, PeerState } from '../../../model/definition/definition.ts'
import { authorityId, TOMBSTONES } from '../../../model/definition/tombstones.ts'
import type { PoolContext } from '../../../pool/context.ts'
import { updateSection } from '../../../pool/sections.ts'
import type { LocalState } from '../../../store/local-state.ts'
import { commitFile, readIfPresent, StoreError } from '../../../system/files.ts'

const carriedRecord = clientAccess.omit({ clients: true })
type Carried = Omit<ClientAccess, 'clients'>

export class CarriedSecureVolumes {
  readonly #state: LocalState
  readonly #file: string
  #carried: Carried

  /** Throws StoreError when the file is damaged. */
  constructor(state: LocalState) {
    this.#state = state
    this.#file = join(state.copyFile.directory, 'secure-volumes.json')
    const text = readIfPresent(this.#file) ?? '{"secured":[]}'
    try {
      this.#carried = carriedRecord.parse(JSON.parse(text))
    } catch (error) {
      throw new StoreError(`${this.#file} is truncated or damaged`, { cause: error })
    }
  }

  /** `access` with the carried volumes that `definition` lacks. Its own authority wins. */
  addTo(access: ClientAccess, definition: Definition): ClientAccess {
    const lacked = lackedBy(definition, this.#carried)
    if (lacked.length === 0) return access
    const own = this.#carried.authority
    const retired = own !== undefined && TOMBSTONES.read(definition).includes(authorityId(own))
    const authority = access.authority ?? (retired ? undefined : own)
    return { ...access, authority, secured: [...access.secured, ...lacked] }
  }

  /** Saves the volumes that `next` lacks, before it replaces the local copy. Throws StoreError. */
  carryInto(next: Definition): void {
    const { definition } = this.#state
    this.#keep(this.addTo(CLIENT_ACCESS.read(definition), definition), next)
  }

  /** One attempt. Rejects with ManagementError while the pool has no quorum. */
  async commit(pool: PoolContext): Promise<void> {
    if (this.#carried.secured.length === 0) return
    const { definition, serverId } = this.#state
    if ((definition.peers.get(serverId)?.state ?? PeerState.MEMBER) !== PeerState.MEMBER) return
    if (lackedBy(definition, this.#carried).length > 0)
      await updateSection(pool, CLIENT_ACCESS, (access, latest) => this.addTo(access, latest))
    // Another recovery may have replaced the definition since the commit.
    this.#keep(this.#carried, this.#state.definition)
  }

  #keep(known: Carried, definition: Definition): void {
    const carried = { authority: known.authority, secured: lackedBy(definition, known) }
    if (carried.secured.length === 0) rmSync(this.#file, { force: true })
    else commitFile(this.#file, `${JSON.stringify(carried)}\n`)
    this.#carried = carried
  }
}

/** Those of existing volumes that are not secure, unless a later `secure off` is the reason. */
function lackedBy(definition: Definition, { secured }: Carried): Carried['secured'] {
  return secured.filter(
    ({ volume, id }) =>
      !CLIENT_ACCESS.read(definition).secured.some(each => each.volume === volume) &&
      !TOMBSTONES.read(definition).includes(id) &&
      [...definition.volumes.values()].some(each => each.id === volume),
  )
}
