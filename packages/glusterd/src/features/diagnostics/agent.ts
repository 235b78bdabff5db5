/** Runs the diagnostic procedures on this server's bricks. */

import { closeSync, statSync } from 'node:fs'
import type { FileResult } from '@ashlar/contract'
import { delay } from '@ashlar/core'
import { type ControlRequest, type ControlResult, openRegularLog } from '@ashlar/host'
import { chosenLogFile, logFileIn, logFileOfVolume } from '../../model/options/log-options.ts'
import type { Brick, Volume } from '../../model/volume/volume.ts'
import { handle, type Handler } from '../../pool/transport/procedure.ts'
import { callBrick } from '../../system/brick-call.ts'
import { realPathOf } from '../../system/brick-location.ts'
import { CommandContext } from '../shared/command-context.ts'
import { lastLogLines } from './log-tail.ts'
import { type BrickOutcome, type BrickTask, DIAGNOSE } from './procedures.ts'
import { measureThroughput } from './throughput.ts'

/** A statedump of a busy brick takes the longest. */
const BRICK_REPLY_MS_MAX = 20_000
/** After a sample of its activity. A hung brick must not delay the figures of the others for long. */
const SAMPLE_REPLY_MS_MAX = 5_000
/** Timeout for a brick to fetch the volfile that names its new log file. */
const LOG_SWITCH_MS_MAX = 5_000
const POLL_MS = 20

export function diagnosticHandlers(context: CommandContext): Handler[] {
  const { state } = context.pool
  return [
    handle(DIAGNOSE, async ({ volume: name, paths, task }) => {
      const volume = context.find(name)
      const run = (path: string): Promise<BrickOutcome> => {
        const brick = state.localBricks(volume).find(each => each.path === path)
        if (brick === undefined) return Promise.resolve({ status: 'offline' })
        return new LocalBrick(context, volume, brick)
          .run(task)
          .catch((error: Error) => ({ status: 'failed', message: error.message }))
      }
      if (task.kind !== 'throughput') return { outcomes: await Promise.all(paths.map(run)) }
      // Bricks may share a disk, so their tests must not overlap.
      const outcomes: BrickOutcome[] = []
      for (const path of paths) outcomes.push(await run(path))
      return { outcomes }
    }),
  ]
}

class LocalBrick {
  readonly #context: CommandContext
  readonly #volume: Volume
  readonly #brick: Brick

  constructor(context: CommandContext, volume: Volume, brick: Brick) {
    this.#context = context
    this.#volume = volume
    this.#brick = brick
  }

  async run(task: BrickTask): Promise<BrickOutcome> {
    const { pool, bricks } = this.#context
    const done = (result: unknown): BrickOutcome => ({ status: 'done', result })
    if (task.kind === 'prepare-log') return done(this.#prepareLog(task.path, task.wholeVolume))
    if (task.kind === 'tail-log') return done(await lastLogLines(this.#configuredLog, task.lines))
    const { online } = await bricks.state(this.#volume, this.#brick)
    if (!online) {
      const locating = task.kind === 'locate-log' || task.kind === 'await-log'
      return locating ? done({ file: this.#configuredLog }) : { status: 'offline' }
    }
    switch (task.kind) {
      case 'await-log':
        return done(await this.#awaitLog())
      case 'throughput':
        return done(await measureThroughput(pool.env, this.#brick.path, task))
      case 'statedump':
        return done(await this.#send({ kind: 'statedump', directory: pool.settings.runDirectory }))
      default:
        return done(await this.#send(task))
    }
  }

  get #configuredLog(): string {
    const { logFile } = this.#context.bricks.spec(this.#volume, this.#brick)
    return chosenLogFile(this.#volume.options, this.#brick) ?? logFile
  }

  #prepareLog(path: string, wholeVolume: boolean): FileResult {
    let file = path
    if (wholeVolume) file = logFileOfVolume(path, this.#brick)
    else if (path.endsWith('/') || statSync(path, { throwIfNoEntry: false })?.isDirectory()) {
      file = logFileIn(path, this.#brick)
    }
    const { state } = this.#context.pool
    const real = realPathOf(file)
    const covering = state
      .volumes()
      .flatMap(volume => state.localBricks(volume))
      .find(brick => real.startsWith(`${realPathOf(brick.path)}/`))
    if (covering !== undefined) throw new Error(`${file} is inside the brick ${covering.path}`)
    closeSync(openRegularLog(file))
    return { file }
  }

  async #awaitLog(): Promise<FileResult> {
    const { clock } = this.#context.pool.env
    const deadline = clock.monotonic() + LOG_SWITCH_MS_MAX
    for (;;) {
      const { file } = await this.#send({ kind: 'locate-log' })
      if (file === this.#configuredLog) return { file }
      if (clock.monotonic() > deadline) throw new Error(`the brick still logs to ${file}`)
      await delay(clock, POLL_MS)
    }
  }

  async #send<R extends ControlRequest>(request: R): Promise<ControlResult<R['kind']>> {
    const { pool, bricks } = this.#context
    const spec = bricks.spec(this.#volume, this.#brick)
    const timeoutMs =
      request.kind === 'activity' ? request.ms + SAMPLE_REPLY_MS_MAX : BRICK_REPLY_MS_MAX
    const reply = await callBrick(pool.env, spec, request, timeoutMs)
    if (reply.ok) return reply.result
    if (reply.message === undefined) throw new Error('the brick does not reply')
    const outdated = reply.message === '' || reply.message.startsWith('XLATOR_INFO')
    throw new Error(outdated ? 'the brick runs an earlier release; restart it' : reply.message)
  }
}
