/** Runs a diagnostic task for bricks across the pool, and collects the results. It needs no quorum. */

import { type BrickResults, ManagementError } from '@ashlar/contract'
import type { z } from 'zod'
import { type Brick, brickName, serversOf, type Volume } from '../../model/volume/volume.ts'
import type { CommandContext } from '../shared/command-context.ts'
import { findBrickNamed } from '../shared/placement.ts'
import { type BrickTask, DIAGNOSE } from './procedures.ts'

/** Ends before the CLI's two minutes. */
const SERVER_REPLY_MS_MAX = 100_000

/** The named brick, or all bricks. */
export async function selectBricks(
  context: CommandContext,
  volume: Volume,
  name: string | undefined,
): Promise<readonly Brick[]> {
  if (name === undefined) return volume.bricks
  const brick = await findBrickNamed(volume, name, context.pool)
  if (brick !== undefined) return [brick]
  throw new ManagementError('BRICK_NOT_FOUND', `Incorrect brick ${name} for volume ${volume.name}`)
}

export interface BrickRun<T> {
  readonly volume: Volume
  readonly bricks: readonly Brick[]
  readonly task: BrickTask
  readonly result: z.ZodType<T>
  /** A brick's failure is a warning, as long as another brick succeeds. */
  readonly bestEffort?: boolean
}

/** Bricks that are down become warnings. Rejects if a brick fails, or if none can be reached. */
export async function runOnBricks<T>(
  context: CommandContext,
  { volume, bricks, task, result, bestEffort = false }: BrickRun<T>,
): Promise<BrickResults<T>> {
  const on = (server: string): Brick[] => bricks.filter(({ peer }) => peer === server)
  await context.pool.links.settled()
  const replies = await context.callAll(
    serversOf(bricks),
    DIAGNOSE,
    server => ({ volume: volume.name, paths: on(server).map(({ path }) => path), task }),
    SERVER_REPLY_MS_MAX,
  )
  const results: BrickResults<T>['bricks'] = []
  const skipped: string[] = []
  const failed: string[] = []
  for (const brick of bricks) {
    const name = `Brick ${brickName(brick)}`
    const { reply, error } = replies.find(({ server }) => server === brick.peer) ?? {}
    const outcome = reply?.outcomes[on(brick.peer).indexOf(brick)]
    if (error instanceof ManagementError) failed.push(`${name}: ${error.message}`)
    else if (outcome === undefined) skipped.push(`${name} is on an unreachable server.`)
    else if (outcome.status === 'offline') skipped.push(`${name} is not running.`)
    else if (outcome.status === 'failed') failed.push(`${name}: ${outcome.message}`)
    else if (outcome.result !== null) {
      results.push({ host: brick.hostname, path: brick.path, ...result.parse(outcome.result) })
    }
  }
  const warnings = [...failed, ...skipped]
  if ((failed.length > 0 && !bestEffort) || warnings.length === bricks.length) {
    throw new ManagementError('DIAGNOSTIC_FAILED', warnings.join('\n'))
  }
  return { volume: volume.name, bricks: results, ...(warnings.length > 0 ? { warnings } : {}) }
}
