/** Bitrot detection and `volume check`: data that is silently wrong, and its repair. */

import * as z from 'zod'
import { jobView } from './jobs.ts'
import { tagged } from './operation.ts'

export const scrubThrottle = z.enum(['lazy', 'normal', 'aggressive'])
export const scrubFrequency = z.enum(['minute', 'hourly', 'daily', 'weekly', 'biweekly', 'monthly'])

export const SIGNING_SECONDS_MAX = 30 * 86_400
export const SIGNER_THREADS_MAX = 64

export const bitrotChange = z.object({
  enabled: z.boolean().optional(),
  /** No scrub runs or starts. Signing goes on. */
  paused: z.boolean().optional(),
  throttle: scrubThrottle.optional(),
  frequency: scrubFrequency.optional(),
  /** A file is signed when it has been closed and unchanged for this long. */
  signingSeconds: z.number().int().min(1).max(SIGNING_SECONDS_MAX).optional(),
  /** Files that a brick signs at the same time. */
  signerThreads: z.number().int().min(1).max(SIGNER_THREADS_MAX).optional(),
})
export type BitrotChange = z.infer<typeof bitrotChange>

export const bitrotSettings = bitrotChange.required()
export type BitrotSettingsView = z.infer<typeof bitrotSettings>

export const damagedFile = z.object({
  gfid: z.string(),
  path: z.string().nullable(),
  /** Why it is not repaired; null while that has not been tried. */
  reason: z.string().nullable(),
})

/** The counts are those of the running scrub, or else of the last one. */
export const brickScrub = z.object({
  host: z.string(),
  path: z.string(),
  /** `localhost`, or the name of the other server. */
  server: z.string(),
  scrubbing: z.boolean(),
  files: z.number(),
  bytes: z.number(),
  /** Files without a valid signature. */
  skipped: z.number(),
  errors: z.number(),
  repaired: z.number(),
  /** The end of the last complete scrub in seconds since 1970, and its duration. */
  last: z.object({ ended: z.number(), seconds: z.number() }).nullable(),
  /** Files that fail their signatures now, and the first 100 of them. */
  damagedCount: z.number(),
  damaged: z.array(damagedFile),
  log: z.string(),
})
export type BrickScrub = z.infer<typeof brickScrub>

export const bitrotView = bitrotSettings.extend({
  volume: z.string(),
  /** The data bricks that reply. */
  bricks: z.array(brickScrub),
  warnings: z.array(z.string()).optional(),
})
export type BitrotView = z.infer<typeof bitrotView>

export const checkFinding = z.object({
  /**
   * `missing`, `extra`, `identity`, `attributes`, `data`, `outdated`, `handle`, `orphan`, `linkto`,
   * `piece` or `shard`. Later releases may add kinds.
   */
  kind: z.string(),
  /** `<gfid:…>` if no brick knows a path. */
  path: z.string(),
  /** `HOST:/PATH` of the damaged bricks. If that is unknown, of all that were compared. */
  bricks: z.array(z.string()).readonly(),
  cause: z.string(),
  /** `found`: a repair would fix it. `unrepaired`: it cannot, or has failed. */
  outcome: z.enum(['found', 'repaired', 'unrepaired']),
  /** Why it is not repaired, or where the repair has kept data. */
  note: z.string().optional(),
})
export type CheckFinding = z.infer<typeof checkFinding>

/** `files` counts the repaired findings, `failures` the others, `skipped` the objects with a pending heal. */
export const checkView = jobView.extend({
  repair: z.boolean(),
  /** The first 1,000 of each server. Its log has all of them. */
  findings: z.array(checkFinding),
})
export type CheckView = z.infer<typeof checkView>

export const checkRequest = z.object({ repair: z.boolean().default(false) })

export const INTEGRITY_OPERATIONS = tagged('integrity', {
  getBitrot: {
    method: 'GET',
    path: '/v1/volumes/:name/bitrot',
    summary: 'The settings of bitrot detection, and the scrub and damaged files of each brick.',
    access: 'read-only',
    reply: bitrotView,
  },
  setBitrot: {
    method: 'PATCH',
    path: '/v1/volumes/:name/bitrot',
    summary: 'Enables, disables, pauses or tunes bitrot detection.',
    body: bitrotChange,
    reply: bitrotView,
  },
  startScrub: {
    method: 'POST',
    path: '/v1/volumes/:name/bitrot/scrub',
    summary: 'Starts a scrub of every brick now.',
    status: 202,
    reply: bitrotView,
  },
  startCheck: {
    method: 'POST',
    path: '/v1/volumes/:name/check',
    summary: 'Starts a comparison of the bricks, which can also repair them.',
    body: checkRequest,
    status: 202,
    reply: checkView,
  },
  getCheck: {
    method: 'GET',
    path: '/v1/volumes/:name/check',
    summary: 'The progress and the findings of the latest check.',
    access: 'read-only',
    reply: checkView,
  },
  stopCheck: {
    method: 'POST',
    path: '/v1/volumes/:name/check/stop',
    summary: 'Stops a check.',
    reply: checkView,
  },
})
