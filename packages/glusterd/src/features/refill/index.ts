/** Refills: shows how far self-heal is with a brick that has joined its set empty. */

import { ManagementError } from '@ashlar/contract'
import { handle } from '../../pool/transport/procedure.ts'
import { callBrick } from '../../system/brick-call.ts'
import { Periodic } from '../../system/periodic.ts'
import type { CommandContext } from '../shared/command-context.ts'
import type { Feature } from '../shared/feature.ts'
import { listRefills, refillJob } from './listing.ts'
import { type RefillMonitor, REPLY_MS } from './monitor.ts'
import { REFILL_CENSUS, REFILLS } from './procedures.ts'

const POLL_MS = 2000

export function refillFeature(context: CommandContext, monitor: RefillMonitor): Feature {
  const { pool, bricks } = context
  const poll = new Periodic(pool.env, 'following refills', POLL_MS, () => monitor.poll())
  context.jobs.sources.push({
    list: async () =>
      (await listRefills(context, context.servers())).map(refill => refillJob(context, refill)),
    // Self-heal works beside every job.
    requireNoRival: () => {},
  })
  return {
    routes: {},
    procedures: [
      handle(REFILLS, async () => ({ refills: monitor.reports() })),
      handle(REFILL_CENSUS, async ({ volume: name, path, id }) => {
        const volume = context.find(name)
        const brick = pool.state.localBricks(volume).find(each => each.path === path)
        if (brick === undefined)
          throw new ManagementError('BRICK_NOT_FOUND', `No brick ${path} in volume ${name}`)
        const request = { kind: 'refill-census', id } as const
        const reply = await callBrick(pool.env, bricks.spec(volume, brick), request, REPLY_MS)
        return { totals: reply.ok ? reply.result : null }
      }),
    ],
    applied: async () => poll.wake(),
    start: () => poll.wake(),
    stop: () => poll.stop(),
  }
}
