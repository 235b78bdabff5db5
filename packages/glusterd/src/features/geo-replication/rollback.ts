/** Rollback: the step of `promote` that undoes the transfers which the loss of the primary has interrupted. */

import { opendir } from 'node:fs/promises'
import { ManagementError } from '@ashlar/contract'
import { STAGING_DIRECTORY } from '@ashlar/core'
import { type GeoRollbackReport, undoPrefixOf } from '@ashlar/services'
import { epochOf } from '../../model/definition/geo-replication.ts'
import { usesWorm } from '../../model/support/retention.ts'
import { serversOf, type Volume } from '../../model/volume/volume.ts'
import { PROMPT_MS_MAX } from '../../pool/peer-link.ts'
import { ownHost } from '../../system/settings.ts'
import type { CommandContext } from '../shared/command-context.ts'
import { Tasks } from '../snapshots/tasks.ts'
import { GEO_UNDO_LOG } from './procedures.ts'

export class Rollback {
  readonly #context: CommandContext
  readonly #tasks: Tasks

  constructor(context: CommandContext) {
    this.#context = context
    this.#tasks = new Tasks(context.pool)
  }

  /** Call when the receivers have been stopped. Returns the notices. Throws unless `force` is set. */
  async run(volume: Volume, force: boolean): Promise<string[]> {
    try {
      return noticesOf(await this.#rollBack(volume))
    } catch (error) {
      if (!(error instanceof ManagementError)) throw error
      const cause = `Partly written files of ${volume.name} cannot be rolled back. ${error.message}.`
      if (force) return [cause]
      throw new ManagementError(
        'GEO_REPLICATION_REFUSED',
        `${cause} The volume refuses its primary, and stays read-only. Start all its bricks and repeat the command, or use force to keep such files.`,
      )
    }
  }

  /** True if one of this server's bricks of the volume has a segment of the undo log. */
  async hasUndoLog(name: string): Promise<boolean> {
    const { state } = this.#context.pool
    const volume = this.#context.find(name)
    const prefix = undoPrefixOf(epochOf(state.definition, volume))
    for (const { path } of state.localBricks(volume)) {
      const staging = await opendir(`${path}/${STAGING_DIRECTORY}`).catch(
        (error: NodeJS.ErrnoException) => (error.code === 'ENOENT' ? [] : Promise.reject(error)),
      )
      for await (const entry of staging) if (entry.name.startsWith(prefix)) return true
    }
    return false
  }

  stop(): void {
    this.#tasks.stop()
  }

  async #rollBack(volume: Volume): Promise<GeoRollbackReport | undefined> {
    const context = this.#context
    const { state, settings } = context.pool
    if (volume.status !== 'started') {
      const request = () => ({ volume: volume.name })
      const servers = serversOf(volume.bricks)
      const outcomes = await context.callAll(servers, GEO_UNDO_LOG, request, PROMPT_MS_MAX)
      if (outcomes.every(({ reply }) => reply?.exists === false)) return undefined
      throw new ManagementError('VOLUME_NOT_STARTED', 'The volume is not started')
    }
    const task = {
      kind: 'rollback',
      volume: volume.name,
      volfileServer: { host: ownHost(settings), port: settings.port },
      epoch: epochOf(state.definition, volume),
      hasWorm: usesWorm(volume.options),
    } as const
    // Only a task that reports its progress fails when it stalls.
    return await this.#tasks.run(task, undefined, () => {})
  }
}

function noticesOf(report: GeoRollbackReport | undefined): string[] {
  const { reverted = 0, withdrawn = 0, bareCount = 0, bare = [] } = report ?? {}
  const notices: [number, string][] = [
    [reverted, 'Partly updated files that have their last complete content again'],
    [
      withdrawn,
      `Incomplete new files that were removed; any data of theirs is in /${STAGING_DIRECTORY}`,
    ],
    [
      bareCount,
      `New directories that lack their owners and modes, such as ${bare.map(path => JSON.stringify(path)).join(', ')}`,
    ],
  ]
  return notices.filter(([count]) => count > 0).map(([count, text]) => `${text}: ${count}.`)
}
