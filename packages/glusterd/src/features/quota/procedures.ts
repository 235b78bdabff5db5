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

/** By brick id. A brick that is not listed has not replied. */
const reportChanges = z.record(
  z.string(),
  z.object({ changed: z.array(usageReport), removed: z.array(z.string()) }),
)

/**
 * Begins a round of the volume's leader: a plain QUOTA_USAGE. If the callee has the reports of the round `base`,
 * both steps carry only the differences from those.
 */
export const QUOTA_COLLECT = procedure('quotaCollect', {
  request: z.object({ volume: z.string(), round: z.string(), base: z.string() }),
  reply: z.object({ hasBase: z.boolean(), bricks: reportChanges }),
})

/** Ends the round: the reports of all `servers` that have replied. The callee's reply arrived `tookMs` after the start. */
export const QUOTA_SHARE = procedure('quotaShare', {
  request: z.object({
    volume: z.string(),
    round: z.string(),
    tookMs: z.number().min(0),
    servers: z.array(z.string()),
    bricks: reportChanges,
  }),
  reply: z.object({}),
})

/** What each of the callee's bricks has at a path: a directory, or the reason why not. */
export const QUOTA_LOCATE = procedure('quotaLocate', {
  request: z.object({ volume: z.string(), path: z.string() }),
  reply: z.object({ gfids: z.array(z.string()), reasons: z.array(z.string()) }),
})
