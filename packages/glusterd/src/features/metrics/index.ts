/** Metrics for Prometheus, and the history for charts. */

import { Inventory } from '../inventory/inventory.ts'
import { CommandContext } from '../shared/command-context.ts'
import type { Feature } from '../shared/feature.ts'
import { MetricService } from './service.ts'

export function metricsFeature(context: CommandContext, inventory: Inventory): Feature {
  const metrics = new MetricService(context, inventory)
  return {
    routes: {
      scrapeMetrics: async (_input, { reply }) => {
        const text = await metrics.scrape()
        return reply.type('text/plain; version=0.0.4; charset=utf-8').send(text)
      },
      getMetricHistory: ({ query }) => metrics.history(query),
    },
    procedures: metrics.handlers,
    start: () => metrics.start(),
    stop: () => metrics.stop(),
  }
}
