/**
 * Entry heal: compares the listings of a directory on all bricks, and heals the entries that
 * differ.
 */

import { type Inode, isBrickEntry, NULL_GFID } from '@ashlar/core'
import { type ChildMask, size } from '../../shared/child-mask.ts'
import { HEAL_CTX } from '../../shared/heal/context.ts'
import { readDirectory } from '../../shared/heal/directory-reader.ts'
import type { DisperseSet } from '../disperse-set.ts'
import type { InodeLock } from '../inode-lock.ts'
import type { NameHealer } from './name.ts'
import { firstFailure, locked, STOPPED, type Unhealed } from './outcome.ts'

/** Clients get the directory's lock again after so many entries, or after this time. */
const BATCH_NAMES = 32
const BATCH_MS = 250
const PASSES_MAX = 8

interface EntryJob {
  readonly bricks: ChildMask
  readonly names: NameHealer
  readonly held?: InodeLock
  readonly stopped: () => boolean
}

/**
 * Heals all differences. Takes the lock for each batch, unless the caller passes it as `held`. The pass
 * with `held` blocks clients, so earlier ones catch up with their changes until one batch is enough.
 */
export async function healEntries(
  set: DisperseSet,
  directory: Inode,
  job: EntryJob,
): Promise<Unhealed | undefined> {
  for (let pass = 1; ; pass++) {
    const differing = await differingNames(set, directory, job.bricks)
    if (!Array.isArray(differing)) return differing
    const began = set.env.clock.monotonic()
    const failed = await healNames(set, directory, job, differing)
    const short = set.env.clock.monotonic() - began < BATCH_MS
    if (failed !== undefined || job.held !== undefined || short || pass === PASSES_MAX)
      return failed
  }
}

async function healNames(
  set: DisperseSet,
  directory: Inode,
  job: EntryJob,
  differing: readonly string[],
): Promise<Unhealed | undefined> {
  const { clock } = set.env
  const failures = new Map<string, Unhealed>()
  // The old name of a renamed file can be removed only once the new name exists: two rounds.
  for (const round of [() => differing, () => [...failures.keys(), ...job.names.asides]]) {
    const names = round().toReversed()
    const healBatch = async (lock: InodeLock): Promise<undefined> => {
      const deadline = clock.monotonic() + BATCH_MS
      for (let count = 0; count < BATCH_NAMES && names.length > 0; count++) {
        const name = names.pop() as string
        const failed = await job.names.heal(lock, name)
        if (failed === undefined) failures.delete(name)
        else failures.set(name, failed)
        if (clock.monotonic() > deadline) return
      }
    }
    while (names.length > 0) {
      if (job.stopped()) return STOPPED
      const failed = await (job.held === undefined
        ? locked(set, directory, healBatch)
        : healBatch(job.held))
      if (failed !== undefined) return failed
    }
  }
  return [...failures.values()][0]
}

async function differingNames(
  set: DisperseSet,
  directory: Inode,
  bricks: ChildMask,
): Promise<string[] | Unhealed> {
  const seen = new Map<string, { readonly gfid: string; matches: number }>()
  const failures = await set.onAll(bricks, child => {
    // A listing can repeat a name while the directory changes.
    const listed = new Set<string>()
    return readDirectory({ set, child, ctx: HEAL_CTX, directory, plus: true }, async page => {
      for (const { name, stat } of page) {
        if (listed.has(name) || isBrickEntry(directory.gfid, name)) continue
        listed.add(name)
        const gfid = stat?.gfid ?? NULL_GFID
        const entry = seen.get(name) ?? { gfid, matches: 0 }
        if (entry.gfid === gfid && gfid !== NULL_GFID) entry.matches += 1
        seen.set(name, entry)
      }
      return true
    })
  })
  return (
    firstFailure(set, failures, 'list the directory') ??
    [...seen].filter(([, { matches }]) => matches !== size(bricks)).map(([name]) => name)
  )
}
