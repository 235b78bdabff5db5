/** Finds the names that can differ in a directory from the bricks' records, so that its heal need not list it. */

import { gfidText } from '@ashlar/core'
import { changedNamesCall, isZeroPair } from '@ashlar/formats'
import { HEAL_CTX } from '../../shared/heal/context.ts'
import type { DisperseSet } from '../disperse-set.ts'
import type { InodeLock } from '../inode-lock.ts'

/**
 * Bricks on which the directory was clean at the same version had the same entries then. Returns
 * undefined unless each has recorded its changes since. Call before the lock changes a version.
 */
export async function recordedNames(
  set: DisperseSet,
  { inode, present, states }: InodeLock,
): Promise<string[] | undefined> {
  // GlusterFS's bricks keep no record of changed names.
  if (!set.areAshlar(present)) return undefined
  // The heal then has another cause than a missed change.
  if (states.every(state => state === undefined || isZeroPair(state.dirty))) return undefined
  const request = { gfid: gfidText(inode.gfid) }
  const replies = await set.onAll(present, child => changedNamesCall.send(child, HEAL_CTX, request))
  const names = new Set<string>()
  const versions = new Set<number>()
  for (const [index, state] of states.entries()) {
    if (state === undefined) continue
    const reply = replies[index]
    if (reply?.ok !== true || state.healing) return undefined
    if (reply.result === null && !isZeroPair(state.dirty)) return undefined
    versions.add(state.version[0] - (reply.result?.advance ?? 0))
    for (const name of reply.result?.names ?? []) names.add(name)
  }
  // Version 0 is also that of a directory which a heal has created and not yet filled.
  return versions.size === 1 && !versions.has(0) ? [...names] : undefined
}
