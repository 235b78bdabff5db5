import type { JobProgress, PoolEvent } from '@ashlar/contract'
import { expect, test } from 'vitest'
import type { Job } from '../../model/definition/job.ts'
import type { CommandContext } from '../shared/command-context.ts'
import { NO_PROGRESS } from '../shared/job-kind.ts'
import { collectProgress } from '../shared/jobs.ts'
import { Completions } from './completions.ts'
import type { Journal } from './journal.ts'

const COMPLETED: JobProgress = { ...NO_PROGRESS, state: 'completed' }
const JOB: Job = {
  id: 'j',
  kind: 'rebalance',
  volume: 'v',
  stopped: false,
  workers: ['a', 'b'],
  parameters: {},
}

/** A server without a share in `shares` is unreachable. */
function contextOf(serverId: string, shares: Record<string, JobProgress>): CommandContext {
  const definition = { jobs: new Map([[JOB.id, JOB]]), peers: new Set(JOB.workers) }
  const links = { settled: async () => undefined }
  return {
    pool: { state: { serverId, definition }, links, nameOf: String },
    jobs: { kind: () => ({ progress: () => shares[serverId] }) },
    callAll: async (servers: string[]) =>
      servers.map(server => ({ server, reply: shares[server] })),
  } as unknown as CommandContext
}

test('a rebalance is complete once, when its last share is', async () => {
  const events: PoolEvent[] = []
  const journal = {
    record: (added: PoolEvent[]) => events.push(...added),
    includes: (matches: (event: PoolEvent) => boolean) => events.some(matches),
  } as unknown as Journal
  const shares: Record<string, JobProgress> = { a: COMPLETED }
  const follower = (server: string) => new Completions(contextOf(server, shares), journal)
  const first = follower('a')
  await first.poll()
  shares['b'] = NO_PROGRESS
  await first.poll()
  shares['b'] = COMPLETED
  await follower('b').poll()
  expect(events).toEqual([])
  for (const each of [first, first, follower('a')]) await each.poll()
  expect(events.map(({ summary }) => summary)).toEqual(['The rebalance of v is complete.'])
})

test('a job waits while a server is held up or unreachable', async () => {
  const waits = async (other: Record<string, JobProgress>, job = JOB) =>
    (await collectProgress(contextOf('a', { a: NO_PROGRESS, ...other }), undefined, job)).waiting
  expect(await waits({ b: NO_PROGRESS })).toBeUndefined()
  expect(await waits({ b: { ...NO_PROGRESS, reason: 'waiting: a brick is down' } })).toBe(true)
  expect(await waits({})).toBe(true)
  expect(await waits({}, { ...JOB, stopped: true })).toBeUndefined()
})
