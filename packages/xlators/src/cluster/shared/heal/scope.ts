/**
 * Limits a data heal to the ranges that the bricks have recorded, or finds why it must cover the whole file.
 * Offsets are those of a brick's file. The brick's `features/index/changed` states the invariant.
 */

import {
  exceeds,
  type Extent,
  type ExtentQuery,
  extentsOf,
  type Gfid,
  gfidText,
} from '@ashlar/core'
import {
  bytesIn,
  ChangedRanges,
  changedRangesCall,
  type ChildMask,
  CHUNK_BYTES,
  HEAL_PROGRESS_MS,
  type HealScope,
  indices,
  RANGES_HEAL_MESSAGE,
  scopeOf,
  WHOLE_FILE,
  WHOLE_HEAL_MESSAGE,
} from '@ashlar/formats'
import type { ChildSet } from '../child-set.ts'
import { HEAL_CTX } from './context.ts'

const LOST_POWER = 'a brick has lost power'

export interface HealedFile {
  readonly set: ChildSet
  readonly gfid: Gfid
  /** The bricks whose records together must cover every difference. */
  readonly bricks: ChildMask
  /** Of a good brick's file. */
  readonly size: number
}

interface Doubt {
  readonly reason: string
  readonly brick?: string
}

type Replies = readonly (Awaited<ReturnType<typeof changedRangesCall.send>> | undefined)[]

/** The caller holds the file's lock. `reason` is its own objection to the records. */
export async function chooseScope(file: HealedFile, reason?: string): Promise<HealScope> {
  if (!isLarge(file)) return WHOLE_FILE
  const { log } = file.set.env
  const found = reason === undefined ? judge(file, await send(file, 'read')) : { reason }
  const fields = { gfid: gfidText(file.gfid), size: file.size }
  if ('reason' in found) {
    log.info(WHOLE_HEAL_MESSAGE, { ...fields, ...found })
    return WHOLE_FILE
  }
  log.info(RANGES_HEAL_MESSAGE, { ...fields, bytes: bytesIn(found, file.size) })
  return found
}

/** Estimates, without a lock, the bytes of each brick that the file's heal has yet to compare or rebuild. */
export async function bytesLeftOf(file: HealedFile): Promise<number> {
  if (!isLarge(file)) return file.size
  const replies = await send(file, 'peek')
  for (const reply of replies)
    if (reply?.ok === true && reply.result.bytesLeft !== undefined) return reply.result.bytesLeft
  const found = judge(file, replies)
  return 'reason' in found ? file.size : bytesIn(found, file.size)
}

/** Like `extentsOf`, within the scope. It reports the caller's progress to the bricks. */
export async function* scopedExtents(
  file: HealedFile,
  scope: HealScope,
  query: ExtentQuery,
): AsyncGenerator<Extent> {
  const { clock } = file.set.env
  let bytesLeft = bytesIn(scope, file.size)
  let reportedAt = clock.monotonic()
  for (const [start, end] of [...scope.runs, [scope.tail, Number.POSITIVE_INFINITY] as const]) {
    for await (const extent of extentsOf({ ...query, start, end })) {
      yield extent
      if (extent.kind !== 'reserved') bytesLeft -= extent.length
      if (!isLarge(file) || clock.monotonic() - reportedAt < HEAL_PROGRESS_MS) continue
      await send(file, 'progress', bytesLeft)
      reportedAt = clock.monotonic()
    }
  }
}

function isLarge({ set, size }: HealedFile): boolean {
  return exceeds(set.env, 'unrecordedFileBytes', size)
}

function send(
  { set, gfid, bricks }: HealedFile,
  action: 'read' | 'peek' | 'progress',
  bytesLeft?: number,
): Promise<Replies> {
  // GlusterFS's bricks keep no record of changed ranges.
  const recording = bricks & set.ashlarBricks
  const request = { action, gfid: gfidText(gfid), bytesLeft }
  return set.onAll(recording, child => changedRangesCall.send(child, HEAL_CTX, request))
}

function judge({ set, bricks, size }: HealedFile, replies: Replies): HealScope | Doubt {
  const found = replies.map(recordIn)
  // Catching up also ends the other bricks' records, so a power failure is named first.
  const lacking = indices(bricks).filter(index => !(found[index] instanceof ChangedRanges))
  const index = lacking.find(each => found[each] === LOST_POWER) ?? lacking[0]
  if (index !== undefined)
    return { reason: recordIn(replies[index]) as string, brick: set.child(index).name }
  const records = found.filter(each => each instanceof ChangedRanges)
  // Such a record covers everything, whatever its version.
  if (records.some(({ tail }) => tail === 0))
    return { reason: 'the file is new, or has been small or empty' }
  if (new Set(records.map(({ version }) => version)).size > 1)
    return { reason: 'the records begin at different versions' }
  // An administrator may have set the changelog on the brick, to repair damage.
  if (
    records.every(record => record.isHealing || bytesIn(scopeOf([record]), size) === 0) &&
    new Set(records.map(({ tail }) => tail)).size <= 1
  )
    return { reason: 'no recorded change explains the heal' }
  // Disperse writes whole chunks.
  return scopeOf(records, CHUNK_BYTES)
}

/** A string is the reason why there is none. */
function recordIn(reply: Replies[number]): ChangedRanges | string {
  if (reply === undefined) return 'a brick runs GlusterFS'
  if (!reply.ok) return 'a brick has failed to return its record'
  const { record, isSigned, hasLostPower } = reply.result
  if (record === undefined) return hasLostPower === true ? LOST_POWER : 'a brick has no record'
  // A sink would sign the file again, with any rot outside the ranges.
  if (isSigned === true) return 'a brick has signed the file'
  return ChangedRanges.decode(Buffer.from(record, 'base64')) ?? 'a record is malformed'
}
