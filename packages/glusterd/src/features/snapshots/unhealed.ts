/** Finds the files whose current state a snapshot lacks, because a brick is absent while heals were pending. */

import {
  isServedBy,
  type Omitted,
  type SnapshotSet,
  type UnhealedObject,
  type Witness,
} from '@ashlar/brick'
import { ManagementError } from '@ashlar/contract'
import { setOf } from '../../model/definition/snapshot-loss.ts'
import { withTimeLimit } from '../../system/time-limit.ts'
import type { CommandContext } from '../shared/command-context.ts'
import { type Found, omissionsText } from './lookup.ts'
import { SNAPSHOT_UNHEALED } from './procedures.ts'
import { about, isOfEarlierRelease } from './servers.ts'

const HOLDER_MS_MAX = 120_000
/** The disk of a brick that is down may hang. */
const ABSENT_MS_MAX = 20_000
const REASON = 'it was not healed, and a brick that it needs does not have the snapshot'

/** `absent`: brick ids. `atCut`: the changelogs on those bricks' own disks still describe the snapshot. */
export async function unhealedFiles(
  context: CommandContext,
  found: Found,
  absent: readonly string[],
  atCut: boolean,
): Promise<Omitted> {
  const sets = new Map(
    absent.map(id => setOf(found.origin, found.snapshot, id)).map(set => [set.bricks[0], set]),
  )
  const paths: string[] = []
  for (const set of sets.values()) {
    const holders = set.bricks.filter(id => !absent.includes(id))
    paths.push(...(await unhealedInSet(context, found, set, holders, atCut)))
  }
  return { count: paths.length, files: paths.map(path => ({ path, reason: REASON })) }
}

/** The warnings for a restore or a clone without the `lacking` bricks. */
export async function flawsOf(
  context: CommandContext,
  found: Found,
  lacking: readonly string[],
): Promise<string[]> {
  const { name, omitted = await unhealedFiles(context, found, lacking, false) } = found.snapshot
  return omitted.count === 0 ? [] : [`Snapshot ${name} is incomplete. ${omissionsText(omitted)}`]
}

async function unhealedInSet(
  context: CommandContext,
  { snapshot }: Found,
  set: SnapshotSet,
  holders: readonly string[],
  atCut: boolean,
): Promise<string[]> {
  let isUnknown = false
  const read = async (
    bricks: readonly string[],
    gfids?: string[],
  ): Promise<(UnhealedObject & Witness)[]> => {
    const replies = snapshot.layout.bricks
      .filter(({ id }) => bricks.includes(id))
      .map(async ({ id: brick, peer }) => {
        const live = !holders.includes(brick)
        const request = { ...about(context, snapshot), brick, live, gfids }
        const [outcome] = await context.callAll(
          [peer],
          SNAPSHOT_UNHEALED,
          () => request,
          HOLDER_MS_MAX,
        )
        const error = live ? undefined : outcome?.error
        if (error !== undefined && !isOfEarlierRelease(error))
          throw new ManagementError(
            'SNAPSHOT_FAILED',
            `The pending heals of ${brick} cannot be read: ${error.message}`,
          )
        isUnknown ||= error !== undefined
        return outcome?.reply?.objects.map(object => ({ ...object, brick })) ?? []
      })
    return (await Promise.all(replies)).flat()
  }
  const others = atCut ? set.bricks.filter(id => !holders.includes(id)) : []
  const [ofHolders, ofOthers] = await Promise.all([
    read(holders),
    withTimeLimit(context.pool.env.clock, ABSENT_MS_MAX, read(others), []),
  ])
  const indexed = [...ofHolders, ...ofOthers]
  const files = new Map(
    indexed.map(({ gfid, path }) => [gfid, { path, witnesses: [] as Witness[] }]),
  )
  const isReplicated = set.fragments === undefined
  // A replica that blames another has the file in its index. A stale fragment may be in none.
  const states = isReplicated || files.size === 0 ? indexed : await read(holders, [...files.keys()])
  if (isUnknown) return []
  for (const state of states) files.get(state.gfid)?.witnesses.push(state)
  const blameless = isReplicated ? holders.map(brick => ({ brick, xattrs: [] })) : []
  return [...files.values()]
    .filter(
      ({ witnesses }) =>
        witnesses.length > 0 && !isServedBy(set, [...witnesses, ...blameless], holders),
    )
    .map(({ path }) => path)
}
