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

/** Entries healed before clients get the directory's lock again. */
const BATCH_NAMES = 32

/** Heals all differences. Takes the lock for each batch, unless the caller passes it as `held`. */
export async function healEntries(
  set: DisperseSet,
  directory: Inode,
  job: { bricks: ChildMask; names: NameHealer; held?: InodeLock; stopped: () => boolean },
): Promise<Unhealed | undefined> {
  const differing = await differingNames(set, directory, job.bricks)
  if (!Array.isArray(differing)) return differing
  const failures = new Map<string, Unhealed>()
  const healAll = async (lock: InodeLock, names: readonly string[]): Promise<undefined> => {
    for (const name of names) {
      const failed = await job.names.heal(lock, name)
      if (failed === undefined) failures.delete(name)
      else failures.set(name, failed)
    }
  }
  // The old name of a renamed file can be removed only once the new name exists: two rounds.
  for (const round of [() => differing, () => [...failures.keys(), ...job.names.asides]]) {
    const names = round()
    for (let at = 0; at < names.length; at += BATCH_NAMES) {
      if (job.stopped()) return STOPPED
      const batch = names.slice(at, at + BATCH_NAMES)
      const failed = await (job.held === undefined
        ? locked(set, directory, lock => healAll(lock, batch))
        : healAll(job.held, batch))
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
