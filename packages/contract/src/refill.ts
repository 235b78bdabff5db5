/** The progress of a refill: the heal of a brick that has joined its set empty. */

import * as z from 'zod'

export const refillProgress = z.object({
  /** That of its job. */
  id: z.string(),
  /** Copied so far. `files` includes directories and links, and `bytes` are those on the brick. */
  files: z.number(),
  bytes: z.number(),
  /** Estimates; null until a good brick has counted enough of its files. */
  filesLeft: z.number().nullable(),
  bytesLeft: z.number().nullable(),
  /** Over the last minute; null at first. */
  filesPerSecond: z.number().nullable(),
  bytesPerSecond: z.number().nullable(),
  seconds: z.number(),
  /** Null while no estimate is sound. */
  secondsLeft: z.number().nullable(),
  /** Nothing has been copied for a minute. */
  stalled: z.boolean(),
})
export type RefillProgress = z.infer<typeof refillProgress>
