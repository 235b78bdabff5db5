/** The recent history of throughput and capacity, for charts. */

import * as z from 'zod'
import { tagged } from './operation.ts'

export const HISTORY_SECONDS_MAX = 1800

export const historyQuery = z.object({
  /** One volume. Without it: the whole pool. */
  volume: z.string().max(256).optional(),
  seconds: z.coerce.number().int().min(10).max(HISTORY_SECONDS_MAX).default(600),
})
export type HistoryQuery = z.infer<typeof historyQuery>

/** One value for each of `times`; null where there is no sample. */
const series = z.array(z.number().nullable())

/** Rates are summed over the bricks: a write to three replicas counts three times. */
export const metricHistory = z.object({
  stepSeconds: z.number(),
  /** Seconds since 1970, ascending. */
  times: z.array(z.number()),
  readBytesPerSecond: series,
  writeBytesPerSecond: series,
  fopsPerSecond: series,
  usedBytes: series,
  totalBytes: series,
  /** The servers that did not reply. The rates lack their bricks since they were lost. */
  warnings: z.array(z.string()).optional(),
})

export type MetricHistory = z.infer<typeof metricHistory>

export const METRIC_OPERATIONS = tagged('metrics', {
  scrapeMetrics: {
    method: 'GET',
    path: '/metrics',
    summary: "Metrics in Prometheus's text format.",
    access: 'read-only',
  },
  getMetricHistory: {
    method: 'GET',
    path: '/v1/metrics/history',
    summary: 'Recent throughput and capacity of the pool or of a volume.',
    access: 'read-only',
    query: historyQuery,
    reply: metricHistory,
  },
})
