/** HTTP routes of jobs and of rebalance. */

import { jobView, poolJob, rebalanceRequest } from '@ashlar/contract'
import { z } from 'zod'
import { failures } from '../../daemon/api/failures.ts'
import { type Api, readOnly } from '../shared/route.ts'
import type { CommandContext } from '../shared/command-context.ts'
import { allJobs, jobWithId } from './listing.ts'
import { rebalanceStatus, startRebalance, stopRebalance } from '../rebalance/rebalance.ts'

const tags = ['jobs']
const params = z.object({ name: z.string() })
const response = { 200: jobView, ...failures }

export function jobRoutes(api: Api, context: CommandContext): void {
  api.get(
    '/jobs',
    {
      config: readOnly,
      schema: {
        operationId: 'listJobs',
        tags,
        summary: 'The latest data movement of each volume, and the last 100 provisioning jobs.',
        response: { 200: z.array(poolJob) },
      },
    },
    () => allJobs(context),
  )
  api.get(
    '/jobs/:id',
    {
      config: readOnly,
      schema: {
        operationId: 'getJob',
        tags,
        summary: 'The progress of a job.',
        params: z.object({ id: z.string() }),
        response: { ...response, 200: poolJob },
      },
    },
    request => jobWithId(context, request.params.id),
  )
  api.post(
    '/volumes/:name/rebalance',
    {
      schema: {
        operationId: 'startRebalance',
        tags,
        summary: 'Starts a rebalance, or resumes one that was stopped.',
        params,
        body: rebalanceRequest,
        response,
      },
    },
    request => startRebalance(context, request.params.name, request.body),
  )
  api.get(
    '/volumes/:name/rebalance',
    {
      config: readOnly,
      schema: {
        operationId: 'getRebalance',
        tags,
        summary: 'The progress of the latest rebalance.',
        params,
        response,
      },
    },
    request => rebalanceStatus(context, request.params.name),
  )
  api.post(
    '/volumes/:name/rebalance/stop',
    {
      schema: {
        operationId: 'stopRebalance',
        tags,
        summary: 'Stops a rebalance at a checkpoint.',
        params,
        response,
      },
    },
    request => stopRebalance(context, request.params.name),
  )
}
