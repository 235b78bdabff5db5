/** The pool procedures behind jobs. */

import { jobProgress } from '@ashlar/contract'
import { z } from 'zod'

const bricks = z.object({ paths: z.array(z.string()) })

export const JOB_PROCEDURES = {
  /** The callee's progress in the job of a volume. */
  jobProgress: {
    open: false,
    request: z.object({ volume: z.string(), id: z.string() }),
    reply: jobProgress,
  },
  /** The files on the callee's bricks, apart from directories and linkto files. */
  leftovers: {
    open: false,
    request: bricks,
    reply: z.object({ files: z.array(z.string()), more: z.boolean() }),
  },
  /** The space of the callee's bricks, in the order of the request. */
  brickSpace: {
    open: false,
    request: bricks.extend({ measure: z.array(z.string()) }),
    reply: z.object({
      bricks: z.array(
        z.object({
          filesystem: z.string(),
          bytesTotal: z.number(),
          bytesFree: z.number(),
          /** Of the files on a brick that is listed in `measure`; otherwise 0. */
          bytesUsed: z.number(),
        }),
      ),
    }),
  },
} as const

export type JobProcedure = keyof typeof JOB_PROCEDURES
