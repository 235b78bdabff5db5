/** The lists of `glusterfind` (README.md beside this file). They throw FindError or FopError. */

import { type Clock, forEachConcurrently, gfidText, type Graph, ROOT_GFID } from '@ashlar/core'
import { timesShowChanges } from '@ashlar/formats'
import { FopError, GfidVolume } from '../geo-replication/volume.ts'
import { Failures } from '../geo-replication/worker/failures.ts'
import { RangeMapper } from '../geo-replication/worker/layout.ts'
import { lostTimesOf } from '../remote-journal.ts'
import { type Cursors, FindError } from './cursors.ts'
import { History } from './history.ts'
import { LOOKUPS_AT_ONCE, Places } from './places.ts'
import { type CurrentEntry, Replay, type WriteLine } from './replay.ts'

const NAMED_FAILURES_MAX = 20

/** All lines have been written but those of the entries that the message names. */
export class IncompleteList extends FindError {}

export interface Finder {
  /** Volgen's `uncachedGraph`. */
  readonly graph: Graph
  readonly clock: Clock
  /** The volume's `storage.gfid2path-separator`. */
  readonly separator: string
  readonly write: WriteLine
}

/** The changes between the session's cursors and the ends that `cursors.open` has fixed. */
export async function listChanges(
  { graph, clock, separator, write }: Finder,
  cursors: Cursors,
): Promise<void> {
  const history = new History()
  await cursors.read((source, record, certain) => history.add(source, record, certain))
  const volume = new GfidVolume(graph)
  const failures = new Failures(clock)
  await new RangeMapper(history.changes).finish(volume, failures)
  const [failed] = failures.items
  if (failed !== undefined)
    throw new FindError(`A changed file cannot be examined: ${failed.reason}`)

  const places = new Places(volume, separator)
  const changed = [...history.entries(cursors.witnesses)]
  const entries: CurrentEntry[] = []
  await forEachConcurrently(changed, LOOKUPS_AT_ONCE, async (entry, n) => {
    const now = await places.occupant(entry).catch((error: unknown) => {
      if (!(error instanceof FopError)) throw error
      // Without its occupant, the replay would delete the entry from the backup.
      const place = `<gfid:${gfidText(entry.parent)}>/${entry.name}`
      throw new FindError(`The changed entry ${place} cannot be examined: ${error.message}`)
    })
    entries[n] = { ...entry, now }
  })
  const modified = [...history.changes.objects.keys()]
  await places.locate([...entries.map(({ parent }) => parent), ...modified])
  const replay = new Replay(places, entries, write)
  await replay.run()
  const paths = modified.flatMap(gfid =>
    gfid === ROOT_GFID ? ['.'] : places.of(gfid).flatMap(place => replay.keptPath(place) ?? []),
  )
  for (const path of paths.sort()) await write({ tag: 'MODIFY', path })
  requireComplete(places)
}

/**
 * Every entry as NEW; or as MODIFY those whose ctime is in a range of seconds. If a brick reports a
 * power failure since the range began, or cannot rule one out, every older file is listed too.
 */
export async function listByCrawl(
  { graph, separator, write }: Finder,
  range?: { readonly since: number; readonly end: number },
): Promise<void> {
  const places = new Places(new GfidVolume(graph), separator)
  const losses = range === undefined ? [] : await lostTimesOf(graph)
  const hidesChanges = losses.some(at => !timesShowChanges(range?.since ?? 0, at))
  await places.crawl(async (chain, { ctime, isRegular }) => {
    const path = chain.map(({ name }) => name).join('/')
    if (range === undefined) await write({ tag: 'NEW', path })
    else if ((ctime >= range.since || (hidesChanges && isRegular)) && ctime <= range.end)
      await write({ tag: 'MODIFY', path })
  })
  requireComplete(places)
}

function requireComplete({ failures }: Places): void {
  if (failures.size === 0) return
  const named = [...failures].slice(0, NAMED_FAILURES_MAX).map(each => each.join(': '))
  throw new IncompleteList([`Entries that cannot be read: ${failures.size}`, ...named].join('\n'))
}
