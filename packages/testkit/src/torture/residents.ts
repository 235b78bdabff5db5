/** Residents: programs that outlast the rounds. A service holds a lock and a deleted file, and its standby waits for that lock. */

import { eventually, requireNone } from './broken-promise.ts'
import { type Client, MOUNT } from './client.ts'
import type { Actor } from './workloads/workload.ts'

const LOCK = `${MOUNT}/resident.lock`
const DELETED = `${MOUNT}/resident.deleted`
const DIGITS = 12

export class Residents {
  readonly #service: Client
  readonly #standby: Client
  /** The clients' starts when the programs began. */
  #starts: { readonly service: number; readonly standby: number } | undefined
  /** What the deleted file may contain: two texts after a failed write. Undefined while there is no file. */
  #content: readonly string[] | undefined
  #writes = 0

  constructor([service, standby]: readonly Client[]) {
    this.#service = service as Client
    this.#standby = standby as Client
  }

  get actor(): Actor {
    return { client: this.#service, step: () => this.step() }
  }

  /** The standby must still wait, and the service's calls must succeed. */
  async step(): Promise<void> {
    if (!this.#isServing) return
    const text = String(this.#writes++).padStart(DIGITS)
    await this.#service.call('exchangeHeld', LOCK, text)
    const before = this.#content
    if (before !== undefined) {
      this.#content = [...before, text]
      const found = await this.#service.call('exchangeHeld', DELETED, text)
      this.#content = [text]
      requireNone(
        'a deleted file keeps its data',
        before.includes(found) ? [] : [`it has '${found}', not '${before.join("' or '")}'`],
      )
    }
    if (!this.#isWaiting) return
    const state = await this.#standby.call('lockState', LOCK).catch((error: unknown) => {
      if (this.#isWaiting) throw error
      return 'failed'
    })
    if (this.#isServing && this.#isWaiting)
      requireNone(
        'a lock has one holder',
        state === 'waiting' ? [] : [`the standby's request: ${state}`],
      )
  }

  /** Collects the errors that a blackout has left on the open files of a surviving client. */
  async syncAfterLoss(client: Client): Promise<void> {
    if (client !== this.#service || !this.#isServing) return
    for (const path of [LOCK, DELETED]) await client.call('syncHeldAfterLoss', path)
  }

  /** Starts again what a reboot of a client has ended. The load must be stopped. */
  async renew(): Promise<void> {
    const [service, standby] = [this.#service, this.#standby]
    const [wasServing, wasWaiting] = [this.#isServing, this.#isWaiting]
    if (!wasServing) {
      // The standby may still wait for the old service's lock, and must have it before it can close the file.
      if (wasWaiting) await this.#awaitGrant(standby)
      await standby.call('closeHeld', LOCK)
      await this.#request(service)
      await this.#awaitGrant(service)
    }
    if (!wasServing || !wasWaiting) await this.#request(standby)
    this.#starts = { service: service.starts, standby: standby.starts }
    if (wasServing && this.#content !== undefined) return
    await service.call('closeHeld', DELETED).catch((error: unknown) => {
      if (this.#content !== undefined) throw error
    })
    await service.call('openHeld', DELETED)
    await service.call('unlink', DELETED)
    this.#content = ['']
  }

  get #isServing(): boolean {
    return this.#starts?.service === this.#service.starts && !this.#service.mayFail
  }

  get #isWaiting(): boolean {
    return this.#starts?.standby === this.#standby.starts && !this.#standby.mayFail
  }

  async #request(client: Client): Promise<void> {
    await client.call('openHeld', LOCK)
    await client.call('requestLock', LOCK)
  }

  #awaitGrant(client: Client): Promise<void> {
    return eventually("a dead holder's lock becomes free", async () => {
      const state = await client.call('lockState', LOCK)
      return state === 'granted' ? [] : [state]
    })
  }
}
