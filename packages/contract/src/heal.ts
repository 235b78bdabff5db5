/**
 * The self-heal API: pending heals and their reasons, crawl statistics, and split-brain resolution.
 */

import * as z from 'zod'
import { tagged } from './operation.ts'
import { refillProgress } from './refill.ts'
import { volumeView } from './volume.ts'

/** The state of an entry in the heal index. */
export const healState = z.enum(['pending', 'split-brain', 'healing'])

/** A file or directory that needs heal. */
export const healEntry = z.object({
  /** UUID form. */
  gfid: z.string(),
  /** Path in the volume; null when it could not be found. */
  path: z.string().nullable(),
  state: healState,
  /** Why it is not healed yet, in a sentence. */
  reason: z.string(),
  /** Seconds since it entered the index; null if unknown. */
  age: z.number().nullable(),
  /** Of a file whose data needs heal: an estimate of the bytes that are left to compare or rebuild on each brick. */
  bytesLeft: z.number().optional(),
})
export type HealEntryView = z.infer<typeof healEntry>

/** One brick's heal index. */
export const brickHeal = z.object({
  host: z.string(),
  path: z.string(),
  /** UUID of the server. */
  peer: z.string(),
  /** False if the index could not be read. */
  connected: z.boolean(),
  /** `Connected`, or why the index could not be read. */
  status: z.string(),
  entries: z.array(healEntry),
  /** Present while self-heal refills this brick. */
  refill: refillProgress.optional(),
})
export type BrickHealView = z.infer<typeof brickHeal>

/** The pending heals of a volume, by brick. */
export const healInfo = z.object({ volume: z.string(), bricks: z.array(brickHeal) })
export type HealInfoView = z.infer<typeof healInfo>

/** The number of entries in a brick's heal index. */
export const healCount = z.object({
  host: z.string(),
  path: z.string(),
  /** Null: the brick is down. */
  count: z.number().int().nullable(),
})
export type HealCountView = z.infer<typeof healCount>

/** One pass of the self-heal daemon over a brick. Times are milliseconds since 1970. */
export const crawlView = z.object({
  type: z.string(),
  started: z.number(),
  /** Null while it runs. */
  ended: z.number().nullable(),
  /** The same as texts of the server's local time. */
  startedText: z.string(),
  endedText: z.string().nullable(),
  healed: z.number().int(),
  splitBrain: z.number().int(),
  failed: z.number().int(),
})
export type CrawlView = z.infer<typeof crawlView>

/** The crawls of a brick since the daemon began, newest last. */
export const brickCrawls = z.object({
  host: z.string(),
  path: z.string(),
  crawls: z.array(crawlView),
})
export type BrickCrawlsView = z.infer<typeof brickCrawls>

/** Starts an index or full heal. */
export const healRequest = z.object({ scope: z.enum(['index', 'full']).default('index') })

/** Self-heal settings. */
export const healSettings = z.object({
  /** The self-heal daemon heals this volume. */
  enabled: z.boolean().optional(),
  /** Granular entry heal: bricks record which entries of a directory need heal. */
  granular: z.boolean().optional(),
})

/** The query of `heal info`. */
export const healInfoQuery = z.object({
  /** `no` skips resolving paths, which is faster for callers that only count. */
  paths: z.enum(['yes', 'no']).default('yes'),
  /** Only entries in split-brain. Rejected for volumes without replicas. */
  only: z.literal('split-brain').optional(),
})

/** Only the counts of the set that holds this brick (`HOST:/PATH`). */
export const healCountQuery = z.object({ brick: z.string().optional() })

/**
 * The policy that picks the source. Without `file`, it applies to all of the brick's split-brains.
 */
export const splitBrainRequest = z.discriminatedUnion('policy', [
  z.object({ policy: z.enum(['bigger-file', 'latest-mtime']), file: z.string() }),
  z.object({
    policy: z.literal('source-brick'),
    /** `HOST:/PATH`. */
    brick: z.string(),
    file: z.string().optional(),
  }),
])
export type SplitBrainRequest = z.infer<typeof splitBrainRequest>

/** The outcome for one file. */
export const resolvedFile = z.object({
  file: z.string(),
  healed: z.boolean(),
  /** Why it was not healed; otherwise empty. */
  reason: z.string(),
  /** `lookup`: not found. `refused`: the policy does not apply. `gfid`: a gfid split-brain. */
  stage: z.enum(['lookup', 'refused', 'gfid']).optional(),
  /** The errno that `reason` describes. */
  errno: z.number().int().optional(),
  /** A directory's entries were merged, although a source brick was named; none was deleted. */
  merged: z.boolean().optional(),
})
export type ResolvedFileView = z.infer<typeof resolvedFile>

export const splitBrainAnswer = z.object({ files: z.array(resolvedFile) })
export type SplitBrainAnswer = z.infer<typeof splitBrainAnswer>

/** `brick` is `HOST:/PATH`. */
export const serveAloneRequest = z.object({ brick: z.string().max(4096) })

export const HEAL_OPERATIONS = tagged('healing', {
  getHealInfo: {
    method: 'GET',
    path: '/v1/volumes/:name/heal',
    summary: 'The pending heals of each brick, with their reasons and ages.',
    access: 'read-only',
    query: healInfoQuery,
    reply: healInfo,
  },
  getHealCounts: {
    method: 'GET',
    path: '/v1/volumes/:name/heal/counts',
    summary: 'The number of entries in the heal index of each brick.',
    access: 'read-only',
    query: healCountQuery,
    reply: z.array(healCount),
  },
  getHealStatistics: {
    method: 'GET',
    path: '/v1/volumes/:name/heal/statistics',
    summary: 'The crawls of the self-heal daemon.',
    access: 'read-only',
    reply: z.array(brickCrawls),
  },
  startHeal: {
    method: 'POST',
    path: '/v1/volumes/:name/heal',
    summary: 'Starts an index heal or a full heal.',
    body: healRequest,
    status: 202,
    reply: healRequest,
  },
  setHealSettings: {
    method: 'PATCH',
    path: '/v1/volumes/:name/heal',
    summary: 'Enables or disables self-heal or granular entry heal.',
    body: healSettings,
    reply: volumeView,
  },
  resolveSplitBrain: {
    method: 'POST',
    path: '/v1/volumes/:name/heal/split-brain',
    summary: 'Resolves split-brains by a policy.',
    body: splitBrainRequest,
    reply: splitBrainAnswer,
  },
  serveAlone: {
    method: 'POST',
    path: '/v1/volumes/:name/heal/serve-alone',
    summary: 'Lets a brick of replica 2 serve without its partner, although it may be stale.',
    body: serveAloneRequest,
    reply: serveAloneRequest,
  },
})
