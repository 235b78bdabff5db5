/** The self-heal daemon's two passes over a brick: its heal index, or its whole tree. */

import {
  Crawler,
  forEachConcurrently,
  type Gfid,
  gfidText,
  inodeLoc,
  MARK_HELD,
  NULL_GFID,
  ROOT_GFID,
  S_IFDIR,
  type Subdirectory,
  type Visit,
} from '@ashlar/core'
import { decodeState, isZeroPair, only, requestState, ZERO_PAIR } from '@ashlar/formats'
import { HEAL_CTX } from '../../shared/heal/context.ts'
import type { Tally } from '../../shared/heal/daemon.ts'
import { readDirectory } from '../../shared/heal/directory-reader.ts'
import { IndexKind, IndexView } from '../../shared/heal/index-view.ts'
import type { HealMemory } from '../../shared/heal/memory.ts'
import { evenIfNameless } from '../../shared/heal/nameless.ts'
import type { DisperseSet } from '../disperse-set.ts'
import { COUNT_REQUEST, lockCount } from '../eager-lock.ts'
import { healInode, type Outcome } from './inode.ts'

/** Passes over the index in one sweep. A new directory tree needs one for each level. */
const PASSES_MAX = 1000

export interface Sweep {
  readonly set: DisperseSet
  readonly memory: HealMemory
  readonly brick: number
  readonly tally: Tally
  readonly stopped: () => boolean
}

/** Repeats while heals make progress. `tally.failed` counts the failures of the last pass. */
export async function sweepIndex(sweep: Sweep): Promise<void> {
  const { set, brick, tally, stopped } = sweep
  const view = new IndexView(set, brick, HEAL_CTX)
  let progress = true
  for (let pass = 0; progress && pass < PASSES_MAX && !stopped(); pass++) {
    progress = false
    tally.failed = 0
    let hasDirectories = false
    // Directories come first, so that files exist on the sinks.
    for (const directories of [true, false]) {
      const failed = await view.eachShuffled(IndexKind.PENDING, async page => {
        const entries = page.filter(entry => entry.directory === directories)
        await forEachConcurrently(entries, set.options['shd-max-threads'], async ({ gfid }) => {
          if (stopped() || (await isTransient(sweep, gfid))) return
          const outcome = await heal(sweep, gfid, false, hasDirectories)
          hasDirectories ||= directories && (outcome.kind === 'healed' || outcome.kind === 'failed')
          if (outcome.kind === 'gone') await view.remove(IndexKind.PENDING, gfid)
          progress ||= outcome.kind === 'healed' || (outcome.kind === 'failed' && outcome.progress)
        })
        return !stopped()
      })
      if (failed !== undefined) tally.failed += 1
    }
  }
}

/**
 * Every inode that a client is changing is in the index. This skips those, and removes leftover
 * entries, with requests to the one brick only.
 */
function isTransient({ set, brick }: Sweep, gfid: Gfid): Promise<boolean> {
  return set.withInode(gfid, 0, async inode => {
    const xdata = evenIfNameless(requestState())
      .setInt(MARK_HELD, 1)
      .setString(COUNT_REQUEST, set.name)
    const reply = await set.child(brick).lookup(HEAL_CTX, { loc: inodeLoc(inode), xdata })
    if (!reply.ok) return false
    const { dirty } = decodeState(reply.xdata)
    // A change holds a lock. A mark without one would stay until its client disconnects.
    if (!isZeroPair(dirty))
      return reply.xdata?.getNumber(MARK_HELD) === 1 && lockCount(reply.xdata) > 0
    // An xattrop that leaves the dirty counters at zero removes the index entry.
    await set.addTo(only(brick), HEAL_CTX, inode, () => ({ dirty: ZERO_PAIR }))
    return true
  })
}

/** Finds damage that no index records, such as a file deleted from a brick. */
export function crawl(sweep: Sweep): Promise<void> {
  const { set, brick, tally, stopped } = sweep
  const visit = async (gfid: Gfid): Promise<Visit<Gfid>> => {
    await heal(sweep, gfid, true)
    const subdirectories: Subdirectory<Gfid>[] = []
    const failed = await set.withInode(gfid, S_IFDIR, directory => {
      const reading = { set, child: set.child(brick), ctx: HEAL_CTX, directory, plus: true }
      return readDirectory(reading, async page => {
        await forEachConcurrently(page, set.options['shd-max-threads'], async ({ name, stat }) => {
          if (stopped()) return
          if (stat === undefined || stat.gfid === NULL_GFID) {
            tally.failed += 1
            set.env.log.warning('an entry cannot be crawled', { parent: gfidText(gfid), name })
          } else if (stat.isDirectory) subdirectories.push([name, stat.gfid])
          else await heal(sweep, stat.gfid, true)
        })
        return !stopped()
      })
    })
    if (failed !== undefined) {
      tally.failed += 1
      set.env.log.warning('a directory cannot be crawled', {
        gfid: gfidText(gfid),
        errno: failed.errno,
      })
    }
    return { subdirectories }
  }
  return new Crawler({ visit, stopped }).run(ROOT_GFID)
}

async function heal(
  sweep: Sweep,
  gfid: Gfid,
  thorough: boolean,
  hasDirectories = true,
): Promise<Outcome> {
  const { set, memory, tally, stopped } = sweep
  const awaitsLinks = memory.awaitsLinks(gfid, hasDirectories)
  const outcome = await healInode(set, gfid, { thorough, awaitsLinks, stopped })
  if (outcome.kind === 'healed') tally.healed += 1
  if (outcome.kind === 'failed') {
    tally.failed += 1
    if (outcome.reason !== memory.reason(gfid))
      set.env.log.info('not healed', { gfid: gfidText(gfid), reason: outcome.reason })
  }
  memory.note(gfid, outcome)
  return outcome
}
