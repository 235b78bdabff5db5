/** The pool procedures behind remove-brick. */

import * as z from 'zod'
import { procedure } from '../../pool/transport/procedure.ts'

const bricks = z.object({ paths: z.array(z.string()) })

/** The files on the callee's bricks, apart from directories and linkto files. `withDeleted` adds the deleted open ones. */
export const LEFTOVERS = procedure('leftovers', {
  request: bricks.extend({ withDeleted: z.boolean().optional() }),
  reply: z.object({ files: z.array(z.string()), more: z.boolean() }),
})

/** The space of the callee's bricks, in the order of the request. */
export const BRICK_SPACE = procedure('brickSpace', {
  request: bricks.extend({ measure: z.array(z.string()), measureMs: z.number().optional() }),
  reply: z.object({
    bricks: z.array(
      z.object({
        filesystem: z.string(),
        bytesTotal: z.number(),
        bytesFree: z.number(),
        /** Of the files on a brick that is listed in `measure`; otherwise 0. */
        bytesUsed: z.number(),
        /** Unless it is true, `bytesUsed` may be that of the whole file system. */
        measured: z.boolean().optional(),
      }),
    ),
  }),
})
