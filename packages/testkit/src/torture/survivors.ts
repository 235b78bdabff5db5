/** Survivors: the clients that keep their mounts while all servers lose power, and the checks of what they see then. */

import { TORN } from './agent/stamps.ts'
import { requireNone } from './broken-promise.ts'
import { type Client, MOUNT } from './client.ts'
import { exactly, violations, type Write } from './history.ts'
import type { Rig } from './rig.ts'
import { DRAFT_BYTES, DRAFTS } from './workloads/files.ts'
import { observeAll } from './workloads/index.ts'

export class Survivors {
  readonly #rig: Rig
  /** Each client's last write to its draft. It counts as acknowledged only after a successful `fsync`. */
  readonly #unsynced = new Map<Client, { readonly path: string; readonly write: Write }>()

  constructor(rig: Rig) {
    this.#rig = rig
  }

  /** Gives each client an unsynced write that the blackout can lose. */
  async writeDrafts(): Promise<void> {
    const rig = this.#rig
    await Promise.all(
      rig.clients.map(async (client, index) => {
        if (client.needsRestart) return
        const [key, stamp] = [DRAFTS[index] as string, rig.uniqueName('draft')]
        const path = `${MOUNT}/${key}`
        const write = rig.history.begin(key, { value: stamp, partial: TORN, isSynced: true })
        try {
          await client.call('overwrite', path, 0, { stamp, bytes: DRAFT_BYTES }, 'none')
          this.#unsynced.set(client, { path, write })
        } catch (error) {
          if (!client.mayFail) throw error
        }
      }),
    )
  }

  /** Syncs the survivors' drafts and open files, and returns the survivors. Their calls must succeed from now on. */
  async resume(): Promise<Client[]> {
    const { clients, residents, options } = this.#rig
    const survivors = clients.filter(client => client.mayFail && !client.needsRestart)
    for (const client of survivors) {
      const draft = this.#unsynced.get(client)
      const isKept = draft !== undefined && (await client.call('syncAfterLoss', draft.path))
      if (isKept) draft.write.acknowledgedMs = performance.now()
      options.log(
        `${client.host.name} has survived; its draft ${isKept ? 'is synced' : 'has failed'}`,
      )
      client.mayFail = false
      await residents.syncAfterLoss(client)
    }
    this.#unsynced.clear()
    return survivors
  }

  /** Collects the errors that would fail the next round's calls, and compares the mount with the verified volume. */
  async check(survivor: Client): Promise<void> {
    const { facts, tree } = this.#rig.verified
    for (const [path, { kind }] of Object.entries(tree))
      if (kind === 'file') await survivor.call('syncAfterLoss', `${MOUNT}/${path}`)
    requireNone(
      'a mount that has survived a blackout shows the same as a new mount',
      violations(exactly(facts), await observeAll(survivor, MOUNT)),
    )
  }
}
