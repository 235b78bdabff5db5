/** `volume log`, `profile`, `top`, `statedump` and `clear-locks`. */

import { normalize } from 'node:path'
import {
  type BrickResults,
  type ClearedLocks,
  clearedLocks,
  type ClearLocksRequest,
  emptyResult,
  type FileResult,
  fileResult,
  type LogTail,
  logTail,
  ManagementError,
  type ProfileResult,
  profileResult,
  TEST_BYTES_MAX,
  type ThroughputResult,
  throughputResult,
  type ThroughputTest,
  type TopList,
  type TopResult,
  topResult,
  type VolumeActivity,
  type VolumeView,
} from '@ashlar/contract'
import { parseBoolean } from '@ashlar/core'
import type { z } from 'zod'
import { type CommandContext, notConnected } from '../shared/command-context.ts'
import type { Volume } from '../../model/volume/volume.ts'
import { withOptions } from '../../model/changes/with-options.ts'
import { activityOf, activitySample } from './activity.ts'
import { runOnBricks, selectBricks } from './fan-out.ts'
import { withLogPath } from '../../model/options/log-options.ts'
import type { BrickTask } from './procedures.ts'

const PROFILE_KEYS = ['diagnostics.latency-measurement', 'diagnostics.count-fop-hits']
const READ_ONLY_TASKS: ReadonlySet<BrickTask['kind']> = new Set([
  'locate-log',
  'tail-log',
  'profile',
  'top',
  'activity',
])

type Results<T> = Promise<BrickResults<T>>

export function isProfiled({ options }: Volume): boolean {
  return PROFILE_KEYS.every(key => parseBoolean(options.get(key) ?? 'off') === true)
}

export class DiagnosticCommands {
  readonly #context: CommandContext

  constructor(context: CommandContext) {
    this.#context = context
  }

  locateLogs(name: string, brick?: string): Results<FileResult> {
    return this.#run(this.#context.find(name), brick, { kind: 'locate-log' }, fileResult)
  }

  tailLogs(name: string, lines: number, brick?: string): Results<LogTail> {
    return this.#run(this.#context.find(name), brick, { kind: 'tail-log', lines }, logTail)
  }

  /** Stores the path only after every server concerned has opened its files. */
  setLogFile(name: string, given: string, brickName?: string): Results<FileResult> {
    const context = this.#context
    return context.change(async () => {
      const current = context.find(name)
      const bricks = await selectBricks(context, current, brickName)
      const absent = bricks.find(({ peer }) => !context.pool.links.isConnected(peer))
      if (absent !== undefined) throw notConnected(absent)
      const path = normalize(given)
      const wholeVolume = brickName === undefined
      const task = { kind: 'prepare-log', path, wholeVolume } as const
      const prepared = await this.#run(current, brickName, task, fileResult)
      if (prepared.warnings !== undefined) throw refusal(prepared.warnings.join('\n'))
      const volume = await context.updateVolume(name, latest =>
        withOptions(
          latest,
          wholeVolume
            ? withLogPath(latest.options, path)
            : withLogPath(latest.options, prepared.bricks[0]?.file ?? path, bricks[0]),
        ),
      )
      await context.apply()
      return this.#run(volume, brickName, { kind: 'await-log' }, fileResult)
    })
  }

  rotateLogs(name: string, brick?: string): Results<FileResult> {
    const volume = this.#started(name, 'needs to be started before log rotate.')
    return this.#run(volume, brick, { kind: 'rotate-log' }, fileResult)
  }

  switchProfile(name: string, enabled: boolean): Promise<VolumeView> {
    const context = this.#context
    return context.change(async () => {
      const volume = await context.updateVolume(name, latest => {
        if (isProfiled(latest) === enabled) {
          throw refusal(`Profile on Volume ${name} is ${enabled ? 'already' : 'not'} started`)
        }
        const options = new Map(latest.options)
        for (const key of PROFILE_KEYS) {
          if (enabled) options.set(key, 'on')
          else options.delete(key)
        }
        return withOptions(latest, options)
      })
      return context.view(volume, await context.apply())
    })
  }

  /** With `advance`, each brick begins a new interval. */
  profile(name: string, advance: boolean): Results<ProfileResult> {
    return this.#run(this.#profiled(name), undefined, { kind: 'profile', advance }, profileResult)
  }

  clearProfile(name: string): Results<object> {
    return this.#run(this.#profiled(name), undefined, { kind: 'clear-profile' }, emptyResult)
  }

  top(name: string, list: TopList, limit: number, brick?: string): Results<TopResult> {
    return this.#run(this.#started(name), brick, { kind: 'top', list, limit }, topResult)
  }

  clearTop(name: string, brick?: string): Results<object> {
    return this.#run(this.#started(name), brick, { kind: 'clear-top' }, emptyResult)
  }

  testThroughput(name: string, test: ThroughputTest, brick?: string): Results<ThroughputResult> {
    if (test.blockSize * test.count > TEST_BYTES_MAX) {
      throw invalid(`The block size times the count must not exceed ${TEST_BYTES_MAX} bytes`)
    }
    return this.#run(this.#started(name), brick, { ...test, kind: 'throughput' }, throughputResult)
  }

  async activity(name: string, seconds: number): Promise<VolumeActivity> {
    const task = { kind: 'activity', ms: seconds * 1000 } as const
    return activityOf(
      await this.#run(this.#started(name), undefined, task, activitySample),
      seconds,
    )
  }

  statedump(name: string): Results<FileResult> {
    const volume = this.#started(name, 'is not in the started state')
    return this.#run(volume, undefined, { kind: 'statedump' }, fileResult)
  }

  /** The reply lists the bricks that have the file. */
  async clearLocks(name: string, request: ClearLocksRequest): Results<ClearedLocks> {
    const { path, kind, type, only } = request
    const volume = this.#started(name, 'is not started')
    const names = path.split('/').filter(part => part !== '' && part !== '.')
    if (names.includes('..') || names[0] === '.glusterfs' || path.includes('\0')) {
      throw invalid(`${path} is not a path within the volume`)
    }
    // A brick would ignore a malformed range, and clear every lock of the file.
    if (only !== undefined && type !== 'entry' && !/^0,\d{1,19}-\d{1,19}$/.test(only)) {
      throw invalid(`The range '${only}' is not of the form 0,START-LENGTH`)
    }
    const xattr = `glusterfs.clrlk.t${type}.k${kind}${only === undefined ? '' : `.${only}`}`
    const task = { kind: 'clear-locks', names, xattr } as const
    const cleared = await this.#run(volume, undefined, task, clearedLocks)
    if (cleared.bricks.length > 0) return cleared
    const message = 'clear-locks getxattr command failed. Reason: No such file or directory'
    throw refusal([message, ...(cleared.warnings ?? [])].join('\n'))
  }

  async #run<T>(
    volume: Volume,
    brick: string | undefined,
    task: BrickTask,
    result: z.ZodType<T>,
  ): Results<T> {
    const bricks = await selectBricks(this.#context, volume, brick)
    const bestEffort = READ_ONLY_TASKS.has(task.kind)
    return runOnBricks(this.#context, { volume, bricks, task, result, bestEffort })
  }

  #started(name: string, complaint = 'is not started.'): Volume {
    const volume = this.#context.find(name)
    if (volume.status === 'started') return volume
    throw new ManagementError('VOLUME_NOT_STARTED', `Volume ${name} ${complaint}`)
  }

  #profiled(name: string): Volume {
    if (isProfiled(this.#context.find(name))) return this.#started(name)
    throw refusal(`Profile on Volume ${name} is not started`)
  }
}

function refusal(message: string): ManagementError {
  return new ManagementError('DIAGNOSTIC_FAILED', message)
}

function invalid(message: string): ManagementError {
  return new ManagementError('REQUEST_INVALID', message)
}
