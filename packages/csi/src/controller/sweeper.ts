/** Sweeper: removes the files of deleted claims. Its only state is the stores, so it resumes after a crash. */

import { posix } from 'node:path'
import type { Dirent, Volume } from '@ashlar/client'
import { delay, type Env, forEachConcurrently, KeyedMutex } from '@ashlar/core'
import { tolerate } from '../grpc/status.ts'
import type { Store, Stores } from '../stores.ts'
import { DESTINATIONS, openStore, readMark } from './layout.ts'

const RETRY_MS = 60_000
const BATCH_ENTRIES = 1024
const UNLINKS_MAX = 4
/** A deeper directory is moved to the top. With names of 255 bytes, paths stay below PATH_MAX. */
const DEPTH_MAX = 14

export class Sweeper {
  readonly #env: Env
  readonly #stores: Stores
  readonly #sweeps = new KeyedMutex<string>()
  /** The stores with a sweep that has not begun. */
  readonly #queued = new Set<string>()
  #woken = new AbortController()

  constructor(env: Env, stores: Stores) {
    this.#env = env
    this.#stores = stores
  }

  wake(): void {
    this.#woken.abort()
  }

  async run(): Promise<never> {
    for (;;) {
      this.#woken = new AbortController()
      await this.#attempt('all stores', async () => {
        for (const store of this.#stores.all()) this.#schedule(store)
      })
      await delay(this.#env.clock, RETRY_MS, this.#woken.signal)
    }
  }

  /** A large claim delays only its own store. */
  #schedule(store: Store): void {
    const { name } = store
    if (this.#queued.has(name)) return
    this.#queued.add(name)
    void this.#sweeps.run(name, () => {
      this.#queued.delete(name)
      return this.#attempt(name, () => this.#sweep(store))
    })
  }

  async #sweep(store: Store): Promise<void> {
    await using volume = await openStore(store)
    const directory = posix.join(store.directory, DESTINATIONS.delete)
    if ((await volume.lstat(directory).catch(tolerate('ENOENT')))?.isDirectory() !== true) return
    for (const name of await volume.readdir(directory)) {
      const path = `${directory}/${name}`
      await this.#attempt(path, async () => {
        if ((await readMark(volume, path, posix.parse(name).name)) === undefined)
          throw new Error("it lacks the driver's mark")
        {
          // A pod that still has the claim could swap a directory for a symbolic link to another claim.
          await using confined = await openStore(store, path)
          await empty(confined, '/', 0)
        }
        await volume.rmdir(path)
        this.#env.log.info('a deleted claim is removed', { store: store.name, path })
      })
    }
  }

  async #attempt(place: string, work: () => Promise<unknown>): Promise<void> {
    try {
      await work()
    } catch (error) {
      this.#env.log.warning('removing deleted claims has failed', {
        place,
        reason: (error as Error).message,
      })
    }
  }
}

/** Unlike `rm`, it needs bounded memory, and removes trees of any depth. */
async function empty(volume: Volume, directory: string, depth: number): Promise<void> {
  for (;;) {
    const batch: Dirent[] = []
    for await (const entry of await volume.opendir(directory))
      if (batch.push(entry) === BATCH_ENTRIES) break
    if (batch.length === 0) return
    const pathOf = ({ name }: Dirent): string => posix.join(directory, name)
    const files = batch.filter(entry => !entry.isDirectory())
    await forEachConcurrently(files, UNLINKS_MAX, entry => volume.unlink(pathOf(entry)))
    for (const path of batch.filter(entry => entry.isDirectory()).map(pathOf)) {
      if (depth === DEPTH_MAX) await volume.rename(path, `/${(await volume.lstat(path)).gfid}`)
      else {
        await empty(volume, path, depth + 1)
        await volume.rmdir(path)
      }
    }
  }
}
