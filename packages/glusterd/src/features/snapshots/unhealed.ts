/** What the heals that were pending at the cut mean for a snapshot: files that it lacks, and bricks that are stale. */

import {
  isServedBy,
  type Omitted,
  type SnapshotSet,
  staleAmong,
  type UnhealedObject,
  type Witness,
} from '@ashlar/brick'
import { ManagementError } from '@ashlar/contract'
import { setOf } from '../../model/definition/snapshot-loss.ts'
import { setWidth } from '../../model/volume/volume.ts'
import { withTimeLimit } from '../../system/time-limit.ts'
import type { CommandContext } from '../shared/command-context.ts'
import { type Found, omissionsText } from './lookup.ts'
import { SNAPSHOT_UNHEALED } from './procedures.ts'
import { about, inspectDirectories } from './servers.ts'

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
  const paths: string[] = []
  for (const set of setsOf(found, absent)) {
    const holders = set.bricks.filter(id => !absent.includes(id))
    for (const { path, witnesses } of await pendingIn(context, found, set, holders, atCut))
      if (!isServedBy(set, witnesses, holders)) paths.push(path)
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

/** The ids of the snapshot's bricks whose heal index is not known to be empty. */
export async function bricksWithHeals(context: CommandContext, found: Found): Promise<string[]> {
  if (setWidth(found.origin) === 1) return []
  const directories = await inspectDirectories(context, found)
  return Object.keys(found.snapshot.methods).filter(id => directories.get(id)?.unhealed !== false)
}

/**
 * The ids of the bricks that hold outdated files of the snapshot, and that their sets can rebuild.
 * Counting them as holders would hide that those files lack redundancy.
 */
export async function staleBricks(
  context: CommandContext,
  found: Found,
  withHeals: readonly string[],
): Promise<string[]> {
  const stale: string[] = []
  for (const set of setsOf(found, withHeals)) {
    const holders = set.bricks.filter(id => Object.hasOwn(found.snapshot.methods, id))
    const pending = await pendingIn(context, found, set, holders, false)
    stale.push(
      ...staleAmong(
        set,
        pending.map(({ witnesses }) => witnesses),
        holders,
      ),
    )
  }
  return stale
}

function setsOf({ origin, snapshot }: Found, bricks: readonly string[]): Iterable<SnapshotSet> {
  const sets = bricks.map(id => setOf(origin, snapshot, id))
  return new Map(sets.map(set => [set.bricks[0], set])).values()
}

/** The objects in the set's heal indices. */
async function pendingIn(
  context: CommandContext,
  { snapshot }: Found,
  set: SnapshotSet,
  holders: readonly string[],
  atCut: boolean,
): Promise<{ path: string; witnesses: Witness[] }[]> {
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
        if (error !== undefined)
          throw new ManagementError(
            'SNAPSHOT_FAILED',
            `The pending heals of ${brick} cannot be read: ${error.message}`,
          )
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
  for (const state of states) files.get(state.gfid)?.witnesses.push(state)
  const blameless = isReplicated ? holders.map(brick => ({ brick, xattrs: [] })) : []
  return [...files.values()]
    .filter(({ witnesses }) => witnesses.length > 0)
    .map(({ path, witnesses }) => ({ path, witnesses: [...witnesses, ...blameless] }))
}
