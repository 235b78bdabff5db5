/**
 * Full heal: crawls the set from the root, and heals every inode and every entry on which the
 * bricks disagree. It finds damage that no index records, such as files or counters that a brick
 * has lost.
 * Source: xlators/cluster/afr/src/afr-self-heald.c (full sweep).
 */

import {
  ANONYMOUS_INODE_PREFIX,
  Crawler,
  forEachConcurrently,
  type Gfid,
  gfidText,
  isGone,
  ROOT_GFID,
  S_IFDIR,
  type Subdirectory,
  type Visit,
} from '@ashlar/core'
import type { Tally } from '../../shared/heal/daemon.ts'
import { readDirectory } from '../../shared/heal/directory-reader.ts'
import { isReplica } from './replicas.ts'
import { healInode } from './inode.ts'
import { HealJob } from './job.ts'
import { lookupName } from './name-lookup.ts'
import { healNameOutcome } from './name.ts'
import type { Sweeper } from './sweep.ts'

/** Crawls by the listing of brick `index`. */
export async function crawl(sweeper: Sweeper, index: number, tally: Tally): Promise<void> {
  await healOne(sweeper, ROOT_GFID, tally)
  const visit = (gfid: Gfid): Promise<Visit<Gfid>> => crawlDirectory(sweeper, index, gfid, tally)
  await new Crawler({ visit, stopped: sweeper.stopped }).run(ROOT_GFID)
}

/** Heals one directory's entries. */
async function crawlDirectory(
  sweeper: Sweeper,
  index: number,
  gfid: Gfid,
  tally: Tally,
): Promise<Visit<Gfid>> {
  const { set } = sweeper
  const job = new HealJob(set, gfid, S_IFDIR, set.up)
  const subdirectories: Subdirectory<Gfid>[] = []
  try {
    const { ctx, inode: directory } = job
    const failed = await readDirectory(
      { set, child: set.child(index), ctx, directory },
      async entries => {
        const names = entries
          .map(entry => entry.name)
          .filter(name => !(directory.isRoot && name.startsWith(ANONYMOUS_INODE_PREFIX)))
        await forEachConcurrently(names, sweeper.parallel, async name => {
          if (sweeper.stopped()) return
          const found = await crawlName(sweeper, job, name, tally)
          if (found === undefined) return
          await healOne(sweeper, found.gfid, tally)
          if (found.directory) subdirectories.push([name, found.gfid])
        })
        return !sweeper.stopped()
      },
    )
    if (failed !== undefined) {
      tally.failed += 1
      set.env.log.warning('a directory cannot be crawled', {
        gfid: gfidText(gfid),
        errno: failed.errno,
      })
    }
  } finally {
    job.end()
  }
  return { subdirectories }
}

/** Heals the name if the bricks disagree on it; returns the inode that it refers to. */
async function crawlName(
  { set, memory }: Sweeper,
  job: HealJob,
  name: string,
  tally: Tally,
): Promise<{ gfid: Gfid; directory: boolean } | undefined> {
  let replicas = await lookupName(job, name)
  const [one] = replicas.filter(isReplica)
  if (one === undefined) {
    if (replicas.some(each => each !== undefined && !isReplica(each) && !isGone(each))) {
      tally.failed += 1
      set.env.log.warning('an entry cannot be crawled', { parent: gfidText(job.inode.gfid), name })
    }
    return undefined
  }
  const agreed = replicas.every(
    replica => replica === undefined || (isReplica(replica) && replica.stat.gfid === one.stat.gfid),
  )
  if (!agreed) {
    const outcome = await healNameOutcome(set, job.inode.gfid, name)
    if (outcome.kind === 'failed') {
      memory.note(one.stat.gfid, outcome)
      if (outcome.splitBrain) tally.splitBrain += 1
      else tally.failed += 1
      return undefined
    }
    if (outcome.kind === 'healed') tally.healed += 1
    replicas = await lookupName(job, name)
  }
  const found = replicas.find(isReplica)
  return found === undefined
    ? undefined
    : { gfid: found.stat.gfid, directory: found.stat.isDirectory }
}

async function healOne({ set, memory }: Sweeper, gfid: Gfid, tally: Tally): Promise<void> {
  const outcome = await healInode(set, gfid, { thorough: true })
  memory.note(gfid, outcome)
  if (outcome.kind === 'healed') tally.healed += 1
  if (outcome.kind !== 'failed' || outcome.waiting === true) return
  if (outcome.splitBrain) tally.splitBrain += 1
  else tally.failed += 1
}
