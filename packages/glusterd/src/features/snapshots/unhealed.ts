/** What the heals that were pending at the cut mean for each file of a snapshot. */

import {
  currentHolders,
  isServedBy,
  judgeCopies,
  type Omitted,
  type SnapshotSet,
} from '@ashlar/brick'
import { setOf } from '../../model/definition/snapshot-loss.ts'
import { setWidth } from '../../model/volume/volume.ts'
import type { CommandContext } from '../shared/command-context.ts'
import { type Found, NAMED_FILES_MAX, omissionsText } from './lookup.ts'
import { PendingHeals, type PendingObject } from './pending-heals.ts'
import { SNAPSHOT_MARK } from './procedures.ts'
import { about, inspectDirectories, pollServers } from './servers.ts'

const ABSENT_SOURCE = 'it was not healed, and a brick that it needs does not have the snapshot'
const NO_SOURCE = 'no brick has its current state, as in a split-brain'

/** The objects of a snapshot that its bricks cannot serve. Each is counted once. */
export class UnservedFiles implements Omitted {
  readonly files: Omitted['files'][number][] = []
  /** A directory has a copy in each set. */
  readonly #gfids = new Set<string>()

  get count(): number {
    return this.#gfids.size
  }

  add({ gfid, path }: PendingObject, reason: string): void {
    if (this.#gfids.has(gfid)) return
    this.#gfids.add(gfid)
    if (this.files.length < NAMED_FILES_MAX) this.files.push({ path, reason })
  }
}

/** `absent`: brick ids. `atCut`: the changelogs on those bricks' own disks still describe the snapshot. */
export async function unhealedFiles(
  context: CommandContext,
  found: Found,
  absent: readonly string[],
  atCut: boolean,
): Promise<UnservedFiles> {
  const unserved = new UnservedFiles()
  for (const set of setsOf(found, absent)) {
    const holders = set.bricks.filter(id => !absent.includes(id))
    for await (const page of new PendingHeals(context, found, set, holders).pages(atCut))
      for (const object of page)
        if (!isServedBy(set, object.witnesses, holders)) unserved.add(object, ABSENT_SOURCE)
  }
  return unserved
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
 * Judges every pending heal of a new snapshot, and has each stale replica blame itself. Adds the
 * objects without a current copy to `unserved`. Returns the ids of the bricks that have stale copies.
 */
export async function judgeFiles(
  context: CommandContext,
  found: Found,
  withHeals: readonly string[],
  unserved: UnservedFiles,
  signal: AbortSignal,
): Promise<string[]> {
  const { snapshot } = found
  const stale = new Set<string>()
  for (const set of setsOf(found, withHeals)) {
    const bricks = snapshot.layout.bricks.filter(
      ({ id }) => set.bricks.includes(id) && Object.hasOwn(snapshot.methods, id),
    )
    const holders = bricks.map(({ id }) => id)
    for await (const page of new PendingHeals(context, found, set, holders).pages(false)) {
      signal.throwIfAborted()
      const copies = page.flatMap(object => {
        const verdict = judgeCopies(set, object, holders)
        if (verdict.isLost) unserved.add(object, NO_SOURCE)
        return verdict.stale
      })
      const marks = bricks.map(async ({ id: brick, peer }) => {
        const own = copies.filter(copy => copy.brick === brick)
        if (own.length === 0) return
        // A stale fragment needs no mark: too few others have its version.
        if (set.fragments !== undefined) return void stale.add(brick)
        const request = { ...about(context, snapshot), brick, copies: own }
        const [reply] = await pollServers(context, [peer], SNAPSHOT_MARK, request, signal)
        if (reply?.isStale === true) stale.add(brick)
      })
      await Promise.all(marks)
    }
  }
  return [...stale]
}

/** For each of these objects of one set: the `holders` that have its current data. */
export async function sourcesOfFiles(
  context: CommandContext,
  found: Found,
  { set, holders }: { set: SnapshotSet; holders: readonly string[] },
  gfids: string[],
): Promise<Map<string, string[]>> {
  const states = await new PendingHeals(context, found, set, holders).statesOf(gfids)
  const byGfid = Map.groupBy(states, ({ gfid }) => gfid)
  return new Map(gfids.map(gfid => [gfid, currentHolders(set, byGfid.get(gfid) ?? [])]))
}

/** The sets that have these bricks. */
export function setsOf({ origin, snapshot }: Found, bricks: readonly string[]): SnapshotSet[] {
  const sets = bricks.map(id => setOf(origin, snapshot, id))
  return [...new Map(sets.map(set => [set.bricks[0], set])).values()]
}
