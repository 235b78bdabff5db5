/** The pool procedures behind `volume bitrot` and `volume check`. */

import { brickScrub, checkFinding } from '@ashlar/contract'
import * as z from 'zod'
import { procedure } from '../../pool/transport/procedure.ts'

/** The callee's data bricks of a volume. `start` begins a scrub on them. */
export const SCRUB = procedure('scrub', {
  request: z.object({ volume: z.string(), start: z.boolean() }),
  reply: z.object({ bricks: z.array(brickScrub.omit({ server: true })) }),
})

export const CHECK_FINDINGS = procedure('checkFindings', {
  request: z.object({ volume: z.string(), id: z.string() }),
  reply: z.object({ findings: z.array(checkFinding) }),
})
