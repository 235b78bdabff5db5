/**
 * Self-heal routes: heal info, crawls, split-brain resolution and settings.
 */

import {
  brickCrawls,
  healCount,
  healCountQuery,
  healInfo,
  healInfoQuery,
  healRequest,
  healSettings,
  splitBrainAnswer,
  splitBrainRequest,
  volumeView,
} from '@ashlar/contract'
import { z } from 'zod'
import type { Manager } from '../options/commands.ts'
import { failures } from '../../daemon/api/failures.ts'
import { type Api, readOnly } from '../shared/route.ts'

const named = z.object({ name: z.string() })
const tags = ['healing']

export function healRoutes(api: Api, manager: Manager): void {
  readingRoutes(api, manager)
  changingRoutes(api, manager)
}

function readingRoutes(api: Api, manager: Manager): void {
  api.get(
    '/volumes/:name/heal',
    {
      config: readOnly,
      schema: {
        operationId: 'getHealInfo',
        tags,
        summary: 'The pending heals of each brick, with their reasons and ages.',
        params: named,
        querystring: healInfoQuery,
        response: { 200: healInfo, ...failures },
      },
    },
    ({ params, query }) => manager.heal.info(params.name, query.paths === 'yes', query.only),
  )
  api.get(
    '/volumes/:name/heal/counts',
    {
      config: readOnly,
      schema: {
        operationId: 'getHealCounts',
        tags,
        summary: 'The number of entries in the heal index of each brick.',
        params: named,
        querystring: healCountQuery,
        response: { 200: z.array(healCount), ...failures },
      },
    },
    request => manager.heal.counts(request.params.name, request.query.brick),
  )
  api.get(
    '/volumes/:name/heal/statistics',
    {
      config: readOnly,
      schema: {
        operationId: 'getHealStatistics',
        tags,
        summary: 'The crawls of the self-heal daemon.',
        params: named,
        response: { 200: z.array(brickCrawls), ...failures },
      },
    },
    request => manager.heal.statistics(request.params.name),
  )
}

function changingRoutes(api: Api, manager: Manager): void {
  api.post(
    '/volumes/:name/heal',
    {
      schema: {
        operationId: 'startHeal',
        tags,
        summary: 'Starts an index heal or a full heal.',
        params: named,
        body: healRequest,
        response: { 202: healRequest, ...failures },
      },
    },
    async (request, reply) => {
      await manager.heal.launch(request.params.name, request.body.scope)
      return reply.code(202).send(request.body)
    },
  )
  api.patch(
    '/volumes/:name/heal',
    {
      schema: {
        operationId: 'setHealSettings',
        tags,
        summary: 'Enables or disables self-heal or granular entry heal.',
        params: named,
        body: healSettings,
        response: { 200: volumeView, ...failures },
      },
    },
    request => manager.heal.change(request.params.name, request.body),
  )
  api.post(
    '/volumes/:name/heal/split-brain',
    {
      schema: {
        operationId: 'resolveSplitBrain',
        tags,
        summary: 'Resolves split-brains by a policy.',
        params: named,
        body: splitBrainRequest,
        response: { 200: splitBrainAnswer, ...failures },
      },
    },
    request => manager.heal.resolve(request.params.name, request.body),
  )
}
