/** The pool procedures of quota. */

import * as z from 'zod'
import { procedure } from '../../pool/transport/procedure.ts'
import { limitRecord } from '../../store/records.ts'

const usageReport = z.object({
  gfid: z.string(),
  path: z.string(),
  parents: z.array(z.string()).readonly(),
  usage: z.object({ bytes: z.number(), files: z.number(), directories: z.number() }),
  counting: z.boolean(),
  unreadable: z.number().optional(),
  limits: z.array(limitRecord).readonly(),
})

/** The reports of the callee's bricks that reply, by brick id. See `QuotaRequest` of the translator. */
export const QUOTA_USAGE = procedure('quotaUsage', {
  request: z.object({
    volume: z.string(),
    measure: z.array(z.string()),
    only: z.array(z.string()).optional(),
    recount: z.array(z.string()).optional(),
    waitMs: z.number(),
    urgent: z.boolean(),
  }),
  reply: z.object({ bricks: z.record(z.string(), z.array(usageReport)) }),
})

/** What each of the callee's bricks has at a path: a directory, or the reason why not. */
export const QUOTA_LOCATE = procedure('quotaLocate', {
  request: z.object({ volume: z.string(), path: z.string() }),
  reply: z.object({ gfids: z.array(z.string()), reasons: z.array(z.string()) }),
})
