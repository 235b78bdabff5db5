/**
 * Tells the source of a migration from its copy. At the end of phase 1 both have a data file's mode, and a crash of
 * the migrator leaves them so. The source is authoritative until it is a stub.
 */

import { type Ctx, type DirentPlus, isGone, type LookupReply, type Subvolume } from '@ashlar/core'
import { markedPhase } from '@ashlar/formats'
import { lookupName } from '../contested-entries.ts'
import type { Name } from '../contested-mark.ts'
import { linktoTarget } from '../linkto.ts'
import type { Distribution } from '../volume.ts'

interface Seen {
  readonly stat: { readonly mode: number }
  readonly xdata?: LookupReply['xdata']
}

/** True for the source of a migration in phase 1. */
export function isCopying(volume: Distribution, { stat, xdata }: Seen): boolean {
  return markedPhase(stat) === 'copying' && xdata?.has(volume.linktoKey) === true
}

/** True for a destination that has its final mode while the source may still be authoritative. */
export function isUnfinishedCopy(volume: Distribution, { stat, xdata }: Seen): boolean {
  return markedPhase(stat) === undefined && xdata?.has(volume.linktoKey) === true
}

export function sourceOfCopy(volume: Distribution, seen: Seen): Subvolume | undefined {
  return isUnfinishedCopy(volume, seen) ? linktoTarget(volume, seen.xdata) : undefined
}

/** The subvolume from which a listed file was copied, if that may still have the file. */
export function sourceOfListed(
  volume: Distribution,
  { stat, mode = stat.mode, dict }: DirentPlus,
): Subvolume | undefined {
  if (dict?.has(volume.linktoKey) !== true) return undefined
  return sourceOfCopy(volume, { stat: { mode }, xdata: dict })
}

/** Whether `source` is still authoritative for the name. Undefined if it cannot answer. */
export async function keepsFile(
  volume: Distribution,
  ctx: Ctx,
  source: Subvolume,
  name: Name,
): Promise<boolean | undefined> {
  const reply = await lookupName(volume, ctx, source, name)
  if (reply.ok) return isCopying(volume, reply)
  return isGone(reply) ? false : undefined
}
