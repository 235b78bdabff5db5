/** Gives up working bricks without losing a change that a client makes just before they stop. */

import { type Definition, withoutOperation } from '../../model/definition/definition.ts'
import { canHeal } from '../../model/volume/healing.ts'
import { type Brick, brickName, type Volume } from '../../model/volume/volume.ts'
import type { CommandContext } from '../shared/command-context.ts'
import { commitStep, withLockedVolume } from '../shared/operation.ts'
import { EXCLUDED_MS, excludeClients, type ExclusionState } from './exclusion.ts'
import { refuseNeededBricks, unknownNeed } from './needed-bricks.ts'

/**
 * Runs `steps`, which call `confirm` just before they stop the bricks. Throws BRICK_NEEDED if their sets
 * need them. The first check disturbs no client; `confirm` repeats it while the bricks exclude them, and
 * returns warnings. A new process would admit clients, so its caller must hold an operation that
 * `isLeaving` applies to.
 */
export async function givingUpBricks<T>(
  context: CommandContext,
  volume: Volume,
  leaving: readonly Brick[],
  steps: (confirm: () => Promise<string[]>) => Promise<T>,
): Promise<T> {
  const workedBefore = await refuseNeededBricks(context, volume, leaving)
  const exclude = (ms: number): Promise<ExclusionState[]> =>
    Promise.all(leaving.map(brick => excludeClients(context, volume, brick, ms)))
  let mayExclude = false
  const confirm = async (): Promise<string[]> => {
    if (!needsConfirming(volume, leaving)) return []
    mayExclude = true
    const before = await exclude(EXCLUDED_MS)
    const failed = leaving.filter((_, at) => before[at] === 'failed')
    if (failed.length > 0) {
      const remedy = 'Try again. If the brick has failed, end its process'
      throw unknownNeed(failed, 'it has not confirmed that it refuses clients', remedy)
    }
    const expected = before.map(state => (state === 'begun' ? 'continued' : state))
    const warnings = leaving.filter((_, at) => before[at] === 'unable').map(openBrickWarning)
    if (workedBefore.length === 0 && !expected.includes('continued')) return warnings
    const working = await refuseNeededBricks(context, volume, leaving)
    const after = await exclude(EXCLUDED_MS)
    const hasEnded = (brick: Brick): boolean =>
      workedBefore.includes(brick) && !working.includes(brick)
    const lapsed = leaving.filter((brick, at) => after[at] !== expected[at] || hasEnded(brick))
    if (lapsed.length > 0)
      throw unknownNeed(lapsed, 'clients may have changed it during the check', 'Try again')
    return warnings
  }
  try {
    return await steps(confirm)
  } catch (error) {
    if (mayExclude) await exclude(0)
    throw error
  }
}

export interface Departure {
  readonly volume: Volume
  /** Its next version, in which the bricks are offline or absent. */
  readonly next: Volume
  /** The bricks to check. */
  readonly leaving: readonly Brick[]
  /** Runs between the two checks. */
  readonly prepare?: () => Promise<unknown>
  /** Publishes `next`. */
  readonly plan: (definition: Definition) => Definition
}

/** `givingUpBricks` for a command that has a single commit. Returns the warnings. */
export function commitDeparture(
  context: CommandContext,
  { volume, next, leaving, prepare, plan }: Departure,
): Promise<string[]> {
  const { env, store } = context.pool
  return givingUpBricks(context, volume, leaving, async confirm => {
    await prepare?.()
    if (!needsConfirming(volume, leaving)) {
      await store.update(definition => {
        context.requireIdle(definition, volume.name)
        return plan(definition)
      })
      return []
    }
    const id = env.random.bytes(16).toString('hex')
    const lock = { id, phase: 'claiming', pending: next } as const
    return withLockedVolume(context, volume, lock, async operation => {
      const warnings = await confirm()
      await commitStep(context, operation, definition =>
        plan(withoutOperation(definition, volume.name)),
      )
      return warnings
    })
  })
}

function needsConfirming(volume: Volume, leaving: readonly Brick[]): boolean {
  return leaving.length > 0 && canHeal(volume) && volume.status === 'started'
}

function openBrickWarning(brick: Brick): string {
  return (
    `${brickName(brick)} runs GlusterFS or has no glusterd, so it may have served clients ` +
    'after the check. Keep its disk, which can then have the only current data of a file.'
  )
}
