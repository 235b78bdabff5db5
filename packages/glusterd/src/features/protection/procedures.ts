/** The pool procedures behind `volume protection` and `volume protect`. */

import * as z from 'zod'
import { procedure } from '../../pool/transport/procedure.ts'

/** It touches no disk. */
export const PROTECTION_FACTS = procedure('protectionFacts', {
  request: z.object({ volume: z.string().optional() }),
  reply: z.object({
    /** By brick path. Unlike `st_dev`, the device is the same for all subvolumes of a btrfs. */
    mounts: z.record(z.string(), z.object({ device: z.string(), type: z.string() })),
    /** Null if the callee's metrics have not been scraped since it started. */
    scrapeAgeSeconds: z.number().nullable(),
  }),
})

/** The paths of the callee's bricks on which a snapshot would be a full copy. */
export const COPYING_BRICKS = procedure('copyingBricks', {
  request: z.object({ volume: z.string() }),
  reply: z.object({ paths: z.array(z.string()) }),
})
