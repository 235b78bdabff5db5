/** A failed start or stop of a brick, as servers report it to each other. */

import * as z from 'zod'

export const brickFailure = z.object({
  code: z.enum(['BRICK_START_FAILED', 'BRICK_STOP_FAILED']),
  path: z.string(),
  message: z.string(),
})
export type BrickFailure = z.infer<typeof brickFailure>
