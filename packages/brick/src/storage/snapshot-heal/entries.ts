/** Decides which entries a rebuilt directory gets. */

import { type Gfid, gfidText } from '@ashlar/core'
import type { ListedEntry } from './reader.ts'
import { entriesOn, NoSourceError, ObjectError, type SnapshotHeal, type Source } from './sources.ts'

/** By gfid and name. */
type Votes = Map<string, { entry: ListedEntry; count: number }>

/** An entry on fewer bricks than a read needs is the remnant of an interrupted change. */
export async function currentEntries(
  heal: SnapshotHeal,
  gfid: Gfid,
  fresh: readonly Source[],
): Promise<ListedEntry[]> {
  const votes: Votes = new Map()
  for (const { brick } of fresh) await vote(heal, brick, gfid, votes)
  const { fragments = 1 } = heal.set
  if (votes.values().some(({ count }) => count < fragments && count + heal.absent >= fragments))
    throw new ObjectError('an entry of it depends on a brick that is down')
  const entries = elected(votes, fragments)
  if (new Set(entries.map(({ name }) => name)).size < entries.length)
    throw new NoSourceError('an entry of it is in split-brain')
  return entries
}

/**
 * For a directory whose current entries are unknown, so that the files below it are rebuilt all the
 * same: the entries of the brick's stale tree, or else the undisputed ones of all holders.
 */
export async function doubtfulEntries(heal: SnapshotHeal, gfid: Gfid): Promise<ListedEntry[]> {
  const isListed = (brick: string, votes: Votes): Promise<boolean> =>
    vote(heal, brick, gfid, votes).then(
      () => true,
      (error: unknown) => (error instanceof ObjectError ? false : Promise.reject(error as Error)),
    )
  const [own, all]: [Votes, Votes] = [new Map(), new Map()]
  if (heal.holders.has(heal.brick) && (await isListed(heal.brick, own))) return elected(own, 1)
  for (const brick of heal.holders.keys()) await isListed(brick, all)
  const byName = Map.groupBy(elected(all, heal.set.fragments ?? 1), ({ name }) => name)
  return [...byName.values()].flatMap(entries => (entries.length === 1 ? entries : []))
}

async function vote(heal: SnapshotHeal, brick: string, gfid: Gfid, votes: Votes): Promise<void> {
  for await (const entry of entriesOn(heal, brick, gfidText(gfid)))
    votes.getOrInsert(entry.object.gfid + entry.name, { entry, count: 0 }).count += 1
}

function elected(votes: Votes, needed: number): ListedEntry[] {
  return [...votes.values()].filter(({ count }) => count >= needed).map(({ entry }) => entry)
}
