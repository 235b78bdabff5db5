/** HTTP routes of metrics. */

import { historyQuery, metricHistory } from '@ashlar/contract'
import { failures } from '../../daemon/api/failures.ts'
import { type Api, readOnly } from '../shared/route.ts'
import type { MetricService } from './service.ts'

const tags = ['metrics']

/** Prometheus expects this route outside /v1. */
export function scrapeRoute(api: Api, metrics: MetricService): void {
  api.get(
    '/metrics',
    {
      config: readOnly,
      schema: {
        tags,
        operationId: 'scrapeMetrics',
        summary: "Metrics in Prometheus's text format.",
      },
    },
    async (_request, reply) => {
      const text = await metrics.scrape()
      return reply.type('text/plain; version=0.0.4; charset=utf-8').send(text)
    },
  )
}

export function historyRoute(api: Api, metrics: MetricService): void {
  api.get(
    '/metrics/history',
    {
      config: readOnly,
      schema: {
        tags,
        operationId: 'getMetricHistory',
        summary: 'Recent throughput and capacity of the pool or of a volume.',
        querystring: historyQuery,
        response: { 200: metricHistory, ...failures },
      },
    },
    request => metrics.history(request.query),
  )
}
