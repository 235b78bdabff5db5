/** The problems of file systems that fill up. The bricks of a set fill together, so a volume has one for each set. */

import {
  type Capacity,
  type HealthProblem,
  type InventoryBrick,
  type InventoryVolume,
  type ProblemCode,
  quoted,
  sizeText,
} from '@ashlar/contract'
import type { Volume } from '../../model/volume/volume.ts'
import { causedBy } from './problems.ts'
import type { SnapshotHold } from './procedures.ts'
import { filesystemAt, type Survey } from './survey.ts'

/** Earlier than the brick's own warning: with snapshots, deleting files frees no space. */
export const SNAPSHOT_FILLING_PERCENT = 80
/** By default, distribute avoids a brick for new files from here on (`cluster.min-free-disk`). */
const FILLING_PERCENT = 90
/** By default, a brick fails writes with ENOSPC from here on (`storage.reserve`). */
const FULL_PERCENT = 99

const NAMED_VOLUMES_MAX = 3

const CODES: ReadonlySet<ProblemCode> = new Set(['SNAPSHOT_SPACE', 'BRICK_FILLING', 'BRICK_FULL'])
const LACK_OF_SPACE = /not enough space|no space left|ENOSPC/i

type Measured = Pick<InventoryBrick, 'id' | 'name' | 'path' | 'serverId' | 'capacity'>

export function isSpaceProblem({ code }: HealthProblem): boolean {
  return CODES.has(code)
}

/** The problem of the fullest of these bricks, which also counts the others that are filling. None if all have room. */
export function spaceProblems(
  volume: Volume,
  bricks: readonly Measured[],
  survey: Survey,
): HealthProblem[] {
  const filling = bricks
    .map(brick => ({ brick, percent: percentOf(brick.capacity), hold: holdOf(survey, brick) }))
    .filter(({ percent, hold }) => percent >= (hold ? SNAPSHOT_FILLING_PERCENT : FILLING_PERCENT))
  const [fullest] = filling.toSorted((a, b) => b.percent - a.percent)
  if (fullest === undefined) return []
  const { brick, percent, hold } = fullest
  const others = filling.length - 1
  const isFull = percent >= FULL_PERCENT
  const sentences = [
    `The file system of brick ${brick.name} of volume ${volume.name} is ${percent}% full.`,
    others > 0 &&
      `${others} more ${others > 1 ? 'bricks of its set are' : 'brick of its set is'} filling too.`,
    hold && holdText(hold),
  ]
  return [
    {
      code: isFull ? 'BRICK_FULL' : percent >= FILLING_PERCENT ? 'BRICK_FILLING' : 'SNAPSHOT_SPACE',
      severity: isFull ? 'critical' : 'warning',
      reason: sentences.filter(Boolean).join(' '),
      ...remediesOf(volume.name, hold),
      volume: volume.name,
      serverId: brick.serverId,
      brickId: brick.id,
    },
  ]
}

/**
 * A file system that several volumes share has one problem: that of the volume whose snapshots can free
 * the most. Those of the other volumes become its consequences.
 */
export function withSharedSpaceCauses(
  volumes: readonly InventoryVolume[],
  survey: Survey,
): InventoryVolume[] {
  const shortages = volumes.flatMap(({ sets, health }) =>
    health.problems.filter(isSpaceProblem).flatMap(problem => {
      const bricks = sets.find(({ name }) => name === problem.subject)?.bricks ?? []
      const fullest = bricks.find(({ id }) => id === problem.brickId)
      if (fullest === undefined) return []
      const keyOf = ({ serverId, path }: Measured): string | undefined =>
        filesystemAt(survey, serverId, path)?.key
      const hold = holdOf(survey, fullest)
      // Snapshots that are not measured yet may turn out to be the cause.
      const relief =
        hold?.deletion?.bytes ?? Number(hold !== undefined && hold.heldBytes === undefined)
      const filling = bricks.filter(
        ({ capacity }) => percentOf(capacity) >= SNAPSHOT_FILLING_PERCENT,
      )
      return { problem, relief, key: keyOf(fullest), keys: filling.map(keyOf) }
    }),
  )
  const groups = new Map<(typeof shortages)[number], HealthProblem[]>()
  for (const each of shortages.toSorted((a, b) => b.relief - a.relief)) {
    const root = [...groups.keys()].find(({ keys }) => keys.includes(each.key))
    if (root === undefined) groups.set(each, [])
    else groups.get(root)?.push(each.problem)
  }
  /** By the reason of each problem that has changed. */
  const roots = new Map<string, HealthProblem>()
  for (const [{ problem, relief }, others] of groups) {
    if (others.length === 0) continue
    const root = relief > 0 ? problem : withGrowthOf(others, problem)
    for (const { reason } of [problem, ...others]) roots.set(reason, root)
  }
  const linked = (problem: HealthProblem): HealthProblem => {
    const root = roots.get((problem.cause ?? problem).reason)
    return root?.reason === problem.reason ? root : causedBy(root, problem)
  }
  return volumes.map(volume => ({
    ...volume,
    health: { ...volume.health, problems: volume.health.problems.map(linked) },
  }))
}

/** The survey does not show which volume's files take the space. */
function withGrowthOf(others: readonly HealthProblem[], problem: HealthProblem): HealthProblem {
  const names = new Set(others.flatMap(({ volume }) => volume ?? []))
  names.delete(problem.volume ?? '')
  const alternatives = [...names].slice(0, NAMED_VOLUMES_MAX).map(name => ({
    condition: `If volume ${name} takes the space`,
    remedy: growCommand(name),
  }))
  return alternatives.length === 0 ? problem : { ...problem, alternatives }
}

/** Makes a scheduled snapshot that has failed for lack of space a consequence of that lack. */
export function withSpaceCause(
  problem: HealthProblem,
  all: readonly HealthProblem[],
): HealthProblem {
  const follows = problem.code === 'SNAPSHOT_MISSED' && LACK_OF_SPACE.test(problem.reason)
  return follows ? causedBy(all.find(isSpaceProblem), problem) : problem
}

function remediesOf(
  volume: string,
  hold: SnapshotHold | undefined,
): Pick<HealthProblem, 'remedy' | 'alternatives'> {
  const grow = growCommand(volume)
  if (hold !== undefined && hold.heldBytes === undefined)
    return { remedy: `gluster snapshot status volume ${quoted(volume)}` }
  if (hold?.deletion === undefined) return { remedy: grow }
  const { first, last } = hold.deletion
  const range = first === last ? quoted(first) : `${quoted(first)} through ${quoted(last)}`
  return {
    remedy: `gluster snapshot delete ${range}`,
    alternatives: [{ condition: 'To keep the snapshots', remedy: grow }],
  }
}

function growCommand(volume: string): string {
  const name = quoted(volume)
  return `gluster volume add-brick ${name} NEW-BRICKS && gluster volume rebalance ${name} start`
}

function holdText({ count, heldBytes, estimated, deletion }: SnapshotHold): string {
  const holds = `It holds ${count} ${count === 1 ? 'snapshot' : 'snapshots'}`
  if (heldBytes === undefined) return `${holds}, whose space is not measured yet.`
  const about = estimated === true ? 'about ' : ''
  const use = `${holds}, which ${count === 1 ? 'takes' : 'take'}`
  if (deletion === undefined) return `${use} only ${about}${sizeText(heldBytes)}.`
  const which = count === 1 ? 'it' : `${deletion.count} of them`
  return `${use} ${about}${sizeText(heldBytes)}. Deleting ${which} frees ${about}${sizeText(deletion.bytes)}.`
}

function holdOf(survey: Survey, { serverId, path }: Measured): SnapshotHold | undefined {
  const server = survey.get(serverId)
  return server?.current === true ? server.report?.snapshotHolds[path] : undefined
}

function percentOf(capacity: Capacity | null): number {
  if (capacity === null) return 0
  return Math.floor((100 * capacity.usedBytes) / (capacity.usedBytes + capacity.freeBytes))
}
