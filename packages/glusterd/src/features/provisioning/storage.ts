/** `gluster storage add`, `list` and `remove`. */

import { posix } from 'node:path'
import { ManagementError, type RegisterStorageRequest, type StorageView } from '@ashlar/contract'
import { gfidText } from '@ashlar/core'
import { scaled } from '../../model/volume/topology.ts'
import { updateSection } from '../../pool/sections.ts'
import { checkBrickPath } from '../../system/brick-directory.ts'
import type { Inventory } from '../inventory/inventory.ts'
import type { Snapshot } from '../inventory/snapshot.ts'
import { STORAGE, type Storage, storageOf } from '../inventory/storage-records.ts'
import { filesystemAt } from '../inventory/survey.ts'
import type { CommandContext } from '../shared/command-context.ts'
import { memberNamed } from '../shared/placement.ts'
import { CHECK_STORAGE } from './procedures.ts'
import { Space } from './space.ts'

const STORAGE_MAX = 1024
const CHECK_MS_MAX = 10_000

export class StorageCommands {
  readonly #context: CommandContext
  readonly #inventory: Inventory

  constructor(context: CommandContext, inventory: Inventory) {
    this.#context = context
    this.#inventory = inventory
  }

  async list(): Promise<StorageView[]> {
    const snapshot = await this.#inventory.snapshot()
    const space = new Space(snapshot)
    return storageOf(this.#context.pool.state).map(storage => viewOf(storage, snapshot, space))
  }

  async register(request: RegisterStorageRequest): Promise<StorageView> {
    const context = this.#context
    const { pool } = context
    const storage = await context.change(async () => {
      const added = await this.#check(request)
      await updateSection(pool, STORAGE, () => {
        const all = storageOf(pool.state)
        const other = all.find(each => each.serverId === added.serverId && overlap(each, added))
        if (other !== undefined) {
          throw invalid(`${other.host}:${other.path} is registered already, and overlaps with it`)
        }
        if (all.length < STORAGE_MAX) return [...all, added]
        throw new ManagementError('LIMIT_EXCEEDED', `A pool has at most ${STORAGE_MAX} directories`)
      })
      await context.apply()
      return added
    })
    // A survey between the commit and the server's `apply` lacks the directory.
    this.#inventory.invalidate()
    const snapshot = await this.#inventory.snapshot()
    return viewOf(storage, snapshot, new Space(snapshot))
  }

  /** The bricks in it stay in use. */
  async unregister(id: string): Promise<StorageView> {
    const context = this.#context
    const snapshot = await this.#inventory.snapshot()
    return context.change(async () => {
      const storage = storageOf(context.pool.state).find(each => each.id === id)
      if (storage === undefined) {
        throw new ManagementError('STORAGE_NOT_FOUND', `Storage ${id} is not registered`)
      }
      await updateSection(context.pool, STORAGE, all => all.filter(each => each.id !== id))
      await context.apply()
      return viewOf(storage, snapshot, new Space(snapshot))
    })
  }

  async #check({
    host: given,
    path: spelled,
    force = false,
  }: RegisterStorageRequest): Promise<Storage> {
    const { pool } = this.#context
    const path = posix.resolve('/', spelled)
    checkBrickPath({ host: given, path })
    const serverId = await memberNamed(given, pool)
    // Clients connect to the host of a brick, and `localhost` would be their own.
    const host = given === 'localhost' ? pool.publicNameOf(serverId) : given
    const request = () => ({ path, force })
    const [outcome] = await this.#context.callAll([serverId], CHECK_STORAGE, request, CHECK_MS_MAX)
    if (outcome?.error instanceof ManagementError)
      throw invalid(`On ${host}: ${outcome.error.message}`)
    if (outcome?.reply === undefined) {
      throw new ManagementError('PEER_UNREACHABLE', `Host ${host} not connected`)
    }
    const { realPath, onRoot, mark } = outcome.reply
    return { id: gfidText(pool.env.random.uuid()), serverId, host, path: realPath, onRoot, mark }
  }
}

function viewOf(storage: Storage, { survey, bricks }: Snapshot, space: Space): StorageView {
  const { id, serverId, host, path } = storage
  const filesystem = filesystemAt(survey, serverId, path)
  const usable = space.usable(storage)
  return {
    id,
    serverId,
    host,
    path,
    online: usable !== undefined,
    capacity: filesystem === undefined ? null : scaled(filesystem, 1),
    allocatedBytes: filesystem === undefined ? 0 : space.allocated(filesystem),
    availableBytes: usable === undefined ? 0 : space.available(usable),
    bricks: bricks.filter(brick => brick.serverId === serverId && overlap(brick, storage)).length,
  }
}

function overlap(a: { path: string }, b: { path: string }): boolean {
  const [one, other] = [posix.join(a.path, '/'), posix.join(b.path, '/')]
  return one.startsWith(other) || other.startsWith(one)
}

function invalid(message: string): ManagementError {
  return new ManagementError('STORAGE_INVALID', message)
}
