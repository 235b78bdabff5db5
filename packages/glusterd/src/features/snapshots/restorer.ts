/** Restorer: restores this server's bricks while a restore's record lists them, and retries after a failure. */

import { forEachConcurrently } from '@ashlar/core'
import type { Definition } from '../../model/definition/definition.ts'
import {
  pendingBricks,
  type Restore,
  restoreOf,
  withoutRestore,
  withRestore,
} from '../../model/definition/restore.ts'
import { snapshotVolume } from '../../model/definition/snapshot.ts'
import { canHeal } from '../../model/volume/healing.ts'
import { type Brick, distributeCount, type Volume } from '../../model/volume/volume.ts'
import { requirePlace } from '../../services/bricks/place.ts'
import { Periodic } from '../../system/periodic.ts'
import type { CommandContext } from '../shared/command-context.ts'
import { blameOf } from './blame.ts'
import type { SnapshotJobs } from './jobs.ts'
import { PARALLEL_TASKS } from './local-bricks.ts'
import { findAgain, foundById, type RecordEvents, snapshotEvent } from './lookup.ts'
import type { Tasks } from './tasks.ts'

const INTERVAL_MS = 2_000
const RETRY_MS = 10_000

interface Share {
  readonly restore: string
  readonly abort: AbortController
}

export class Restorer {
  readonly #context: CommandContext
  readonly #jobs: SnapshotJobs
  readonly #tasks: Tasks
  readonly #record: RecordEvents
  readonly #periodic: Periodic
  /** By volume id. */
  readonly #shares = new Map<string, Share>()
  /** By the id of the restore: when to try again (monotonic). */
  readonly #retryAt = new Map<string, number>()
  #stopped = false

  constructor(context: CommandContext, jobs: SnapshotJobs, tasks: Tasks, record: RecordEvents) {
    this.#context = context
    this.#jobs = jobs
    this.#tasks = tasks
    this.#record = record
    this.#periodic = new Periodic(context.pool.env, 'restoring snapshots', INTERVAL_MS, () =>
      this.#run(),
    )
  }

  wake(): void {
    this.#periodic.wake()
  }

  stop(): Promise<void> {
    this.#stopped = true
    return this.#periodic.stop()
  }

  async #run(): Promise<void> {
    const { env, state, store, links } = this.#context.pool
    for (const [id, share] of this.#shares)
      if (restoreOf(state.definition, { id })?.id !== share.restore) share.abort.abort()
    const isDue = (volume: Volume): boolean => {
      const restore = restoreOf(state.definition, volume)
      if (restore === undefined || this.#shares.has(volume.id)) return false
      const pending = pendingBricks(volume, restore)
      const hasWork = pending.length === 0 || pending.some(({ peer }) => peer === state.serverId)
      return hasWork && (this.#retryAt.get(restore.id) ?? 0) <= env.clock.monotonic()
    }
    if (!state.volumes().some(isDue)) return
    // An outdated copy, as from a backup, may list a restore that ended long ago.
    await links.settled()
    await store.refresh()
    for (const volume of state.volumes().filter(isDue)) {
      const restore = restoreOf(state.definition, volume) as Restore
      const abort = new AbortController()
      this.#shares.set(volume.id, { restore: restore.id, abort })
      void this.#share(volume, restore, abort.signal)
        .catch((error: Error) => {
          this.#retryAt.set(restore.id, env.clock.monotonic() + RETRY_MS)
          env.log.warning('a restore is delayed', { volume: volume.name, reason: error.message })
        })
        .finally(() => this.#shares.delete(volume.id))
    }
  }

  async #share(volume: Volume, restore: Restore, signal: AbortSignal): Promise<void> {
    const { state, store } = this.#context.pool
    const { serverId } = state
    const own = pendingBricks(volume, restore).filter(({ peer }) => peer === serverId)
    const done: Brick[] = []
    let failure: string | undefined
    const job = { ...findAgain(state.definition, restore.snapshot), id: restore.id }
    const wasSole =
      distributeCount(snapshotVolume(volume, job.snapshot)) === 1 && distributeCount(volume) > 1
    const share = this.#jobs.begin({ ...job, kind: 'restore', step: 'copy' })
    await forEachConcurrently(own, PARALLEL_TASKS, async brick => {
      const id = restore.lacking.includes(brick.id) ? null : restore.snapshot
      const blame = blameOf(volume, brick, restore.lacking)
      try {
        // A restore resumes after a reboot, which may have mounted another disk.
        requirePlace(volume, brick)
        const task = {
          kind: 'restore',
          brickPath: brick.path,
          id,
          blame,
          wasSole,
          member: canHeal(volume)
            ? { brick: brick.id, isDispersed: volume.kind === 'disperse' }
            : undefined,
        } as const
        share.omit(await this.#tasks.run(task, signal, share.reporter(brick)))
        done.push(brick)
      } catch (error) {
        failure ??= (error as Error).message
      }
    })
    share.end(failure)
    if (this.#stopped) return
    let ended = false
    const after = await store.update((definition): Definition | undefined => {
      const latest = restoreOf(definition, volume)
      const current = state.volumes().find(({ id }) => id === volume.id)
      ended = false
      if (latest?.id !== restore.id || current === undefined) return undefined
      const pending = pendingBricks(current, latest)
        .filter(({ peer, path }) => peer !== serverId || !done.some(brick => brick.path === path))
        .map(({ peer, path }) => ({ peer, path }))
      ended = pending.length === 0
      if (ended) return withoutRestore(definition, volume)
      if (done.length === 0 && latest.failures[serverId] === failure) return undefined
      const { [serverId]: _, ...others } = latest.failures
      const failures = failure === undefined ? others : { ...others, [serverId]: failure }
      return withRestore(definition, { ...latest, pending, failures })
    })
    const found = foundById(after, restore.snapshot)
    if (ended && found) this.#record([snapshotEvent('SNAPSHOT_RESTORED', found)])
    if (failure === undefined) return void this.#retryAt.delete(restore.id)
    if (found && !signal.aborted && restore.failures[serverId] === undefined)
      this.#record([snapshotEvent('SNAPSHOT_RESTORE_FAILED', found, { error: failure })])
    throw new Error(failure)
  }
}
