/** The calls by which a healer reads a brick's records of changed ranges and names. */

import { confined, extensionKey } from '@ashlar/core'
import * as z from 'zod/mini'
import { JsonCall } from './json-call.ts'

const OF_RECORD = confined("it concerns one brick's record of changes")

/** In a healer's xattrop that blames a replica or marks a fragment: the cause is a missed change, and no damage. */
export const KEEPS_RECORD = extensionKey('keeps-record', OF_RECORD)
/** In the last xattrop of a data heal: all bricks have taken part, and have synced the file. */
export const HEAL_COMPLETE = extensionKey('heal-complete', OF_RECORD)

/** A healer reports its progress at this interval. */
export const HEAL_PROGRESS_MS = 1000

/** The log has one of these for each data heal of a large file. */
export const RANGES_HEAL_MESSAGE = 'healing the changed ranges of a file'
export const WHOLE_HEAL_MESSAGE = 'healing a whole file'

const byteCount = z.int().check(z.nonnegative())

/**
 * `read` needs the file's lock. `peek` is for display, and does not check the record's disk. `progress`
 * sets `bytesLeft`, which the others return while the heal runs. `record` is a `ChangedRanges` in base64.
 */
export const changedRangesCall = new JsonCall(
  'CHRA',
  {
    key: 'request',
    schema: z.object({
      action: z.enum(['read', 'peek', 'progress']),
      gfid: z.string(),
      bytesLeft: z.optional(byteCount),
    }),
  },
  {
    key: 'result',
    schema: z.object({
      record: z.optional(z.string()),
      bytesLeft: z.optional(byteCount),
      /** The file has a bitrot signature, which a heal's write would invalidate. */
      isSigned: z.optional(z.boolean()),
      /** The brick's process has started after a power failure. */
      hasLostPower: z.optional(z.boolean()),
    }),
  },
)

/** The names that a brick has changed since a directory was clean, and the rise of its data version since. */
export const namesRecord = z.object({ advance: z.int(), names: z.array(z.string()) })

/**
 * For disperse, under the directory's lock. A clean directory has no record. The call fails with
 * ESTALE if the brick may have changed the directory without a dirty mark.
 */
export const changedNamesCall = new JsonCall(
  'CHNA',
  { key: 'request', schema: z.object({ gfid: z.string() }) },
  { key: 'result', schema: z.nullable(namesRecord) },
)
