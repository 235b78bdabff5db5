/** Quota: limits on the bytes and on the number of objects below a directory. */

import * as z from 'zod'
import { tagged } from './operation.ts'

export const QUOTA_LIMITS_MAX = 2000

/** `objects` counts files and directories, the limited directory included. */
export const limitKind = z.enum(['bytes', 'objects'])
export type QuotaLimitKind = z.infer<typeof limitKind>

/** From the root of the volume. */
const directoryPath = z.string().max(4096).startsWith('/')
const percent = z.number().min(0).max(100)

export const quotaChange = z.object({
  /** Disabling erases all limits. */
  enabled: z.boolean().optional(),
  /** The soft limit of the directories that have none of their own. */
  defaultSoftPercent: percent.optional(),
  /** The age at which a brick waits for new totals, below and above a soft limit. */
  softTimeoutSeconds: z.number().int().min(0).max(1800).optional(),
  hardTimeoutSeconds: z.number().int().min(0).max(60).optional(),
  /** The event about an exceeded soft limit is repeated after this time. */
  alertSeconds: z.number().int().min(0).max(604_800).optional(),
})
export type QuotaChange = z.infer<typeof quotaChange>

export const quotaSettings = quotaChange.required()
export type QuotaSettingsView = z.infer<typeof quotaSettings>

/** In bytes or objects. Reaching a limit counts as exceeding it. */
export const quotaLimit = z.object({
  hard: z.number(),
  softPercent: z.number(),
  soft: z.number(),
  available: z.number(),
  softExceeded: z.boolean(),
  hardExceeded: z.boolean(),
})
export type QuotaLimitView = z.infer<typeof quotaLimit>

export const quotaDirectory = z.object({
  path: z.string(),
  gfid: z.string(),
  usedBytes: z.number(),
  files: z.number(),
  directories: z.number(),
  /** A brick is scanning the directory, so the usage is an estimate. */
  counting: z.boolean(),
  limits: z.object({ bytes: quotaLimit.nullable(), objects: quotaLimit.nullable() }),
})
export type QuotaDirectory = z.infer<typeof quotaDirectory>

export const quotaView = quotaSettings.extend({
  volume: z.string(),
  /** The limited directories, oldest limit first; none while the volume is not started. */
  directories: z.array(quotaDirectory),
  /** Present on a sharded volume, where a limit below the root counts only each file's first block. */
  sharded: z.boolean().optional(),
  warnings: z.array(z.string()).optional(),
})
export type QuotaView = z.infer<typeof quotaView>

export const limitRequest = z.object({
  path: directoryPath,
  kind: limitKind.default('bytes'),
  hard: z.number().int().min(1),
  /** Default: the directory's present soft limit, or else the volume's default. */
  softPercent: percent.int().optional(),
  /** The reply lists only this directory, so the bricks need not report all the others. */
  brief: z.boolean().optional(),
})
export type LimitRequest = z.output<typeof limitRequest>

export const removeLimitRequest = limitRequest.pick({ path: true, kind: true, brief: true })

export const recountRequest = z.object({ path: directoryPath.optional() })

export const QUOTA_OPERATIONS = tagged('quota', {
  getQuota: {
    method: 'GET',
    path: '/v1/volumes/:name/quota',
    summary: 'The quota settings, and the usage of the limited directories or of one path.',
    access: 'read-only',
    quotaToken: true,
    query: z.object({
      path: directoryPath.optional(),
      /** How long to wait for the count of a directory without a limit. Default: 45. */
      waitSeconds: z.coerce.number().int().min(0).max(45).optional(),
    }),
    reply: quotaView,
  },
  setQuota: {
    method: 'PATCH',
    path: '/v1/volumes/:name/quota',
    summary: 'Enables, disables or tunes quota.',
    body: quotaChange,
    reply: quotaView,
  },
  setQuotaLimit: {
    method: 'POST',
    path: '/v1/volumes/:name/quota/limits',
    summary: 'Sets a limit on a directory.',
    quotaToken: true,
    body: limitRequest,
    reply: quotaView,
  },
  removeQuotaLimit: {
    method: 'POST',
    path: '/v1/volumes/:name/quota/limits/remove',
    summary: 'Removes a limit from a directory.',
    quotaToken: true,
    body: removeLimitRequest,
    reply: quotaView,
  },
  recountQuota: {
    method: 'POST',
    path: '/v1/volumes/:name/quota/recount',
    summary: 'Scans one limited directory, or all, and corrects the usage.',
    body: recountRequest,
    status: 202,
    reply: quotaView,
  },
})
