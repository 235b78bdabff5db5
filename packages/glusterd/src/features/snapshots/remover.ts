/**
 * Remover: `snapshot delete`, and the end of snapshots whose creator has died. A deleted snapshot
 * keeps its record until every server has freed its space. Only that record makes a server remove a
 * directory, so an outdated definition cannot cost a snapshot.
 */

import type { SnapshotView } from '@ashlar/contract'
import type { Definition } from '../../model/definition/definition.ts'
import {
  type Snapshot,
  snapshotRecords,
  snapshotsOf,
  withoutSnapshot,
} from '../../model/definition/snapshot.ts'
import { withSnapshotDeleted } from '../../model/definition/snapshot-loss.ts'
import { OWNER_DOWN_MS_MAX } from '../../pool/keeper.ts'
import { Periodic } from '../../system/periodic.ts'
import type { CommandContext } from '../shared/command-context.ts'
import type { Creator } from './creator.ts'
import {
  findSnapshot,
  foundById,
  type RecordEvents,
  snapshotEvent,
  snapshotViewOf,
} from './lookup.ts'
import { POLL_REPLY_MS_MAX, SNAPSHOT_FREE } from './procedures.ts'
import { about } from './servers.ts'

const INTERVAL_MS = 5_000

export class Remover {
  readonly #context: CommandContext
  readonly #creator: Creator
  readonly #record: RecordEvents
  readonly #periodic: Periodic

  constructor(context: CommandContext, creator: Creator, record: RecordEvents) {
    this.#context = context
    this.#creator = creator
    this.#record = record
    this.#periodic = new Periodic(context.pool.env, 'removing snapshots', INTERVAL_MS, () =>
      this.#run(),
    )
  }

  wake(): void {
    this.#periodic.wake()
  }

  stop(): Promise<void> {
    return this.#periodic.stop()
  }

  /** A snapshot that is being created is cancelled. */
  async delete(name: string): Promise<SnapshotView> {
    const context = this.#context
    const found = await context.change(async () => {
      let latest = findSnapshot(context, name)
      await context.pool.store.update(definition => {
        latest = findSnapshot(context, name)
        return withSnapshotDeleted(definition, latest.snapshot)
      })
      return latest
    })
    this.#record([snapshotEvent('SNAPSHOT_DELETED', found)])
    await context.apply()
    return snapshotViewOf(found, await this.#free(found.snapshot))
  }

  async #run(): Promise<void> {
    const { state, store, links } = this.#context.pool
    if (state.frozen) return
    await links.settled()
    for (const { id } of this.#abandoned(state.definition)) {
      const found = foundById(state.definition, id)
      let undone = false
      await store.update(definition => {
        const snapshot = this.#abandoned(definition).find(each => each.id === id)
        undone = snapshot !== undefined
        return snapshot && withSnapshotDeleted(definition, snapshot)
      })
      const error = 'the glusterd that was creating it has stopped'
      if (undone && found) this.#record([snapshotEvent('SNAPSHOT_CREATE_FAILED', found, { error })])
    }
    if (!this.#context.pool.leads('pool')) return
    for (const snapshot of snapshotRecords(state.definition))
      if (snapshot.state === 'deleting') await this.#free(snapshot)
  }

  #abandoned(definition: Definition): Snapshot[] {
    const { state, links } = this.#context.pool
    return snapshotsOf(definition).filter(({ id, owner, state: step }) => {
      if (step === 'ready') return false
      if (owner === state.serverId) return !this.#creator.running.has(id)
      return (links.get(owner)?.downMs ?? Infinity) > OWNER_DOWN_MS_MAX
    })
  }

  /** Drops the record if all servers have finished. Otherwise it returns what is left, as warnings. */
  async #free(snapshot: Snapshot): Promise<string[]> {
    const context = this.#context
    const { pool } = context
    const servers = context
      .servers()
      .filter(server => snapshot.layout.bricks.some(({ peer }) => peer === server))
    const request = about(context, snapshot)
    const outcomes = await context.callAll(servers, SNAPSHOT_FREE, () => request, POLL_REPLY_MS_MAX)
    const left = outcomes.filter(({ reply }) => reply?.done !== true)
    if (left.length === 0) {
      await pool.store.update(definition =>
        snapshotRecords(definition).some(({ id }) => id === snapshot.id)
          ? withoutSnapshot(definition, snapshot.id)
          : undefined,
      )
    }
    return left.map(({ server, error }) =>
      error === undefined
        ? `${pool.nameOf(server)} frees the space in the background.`
        : `${pool.nameOf(server)} frees the space later: ${error.message}`,
    )
  }
}
