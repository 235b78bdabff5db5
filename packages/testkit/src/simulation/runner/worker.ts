/** A process of workers.ts: it simulates each job that it receives, and replies with the outcome. */

import { type Job, outcomeOf } from './job.ts'

process.on('message', (job: Job) => void outcomeOf(job).then(outcome => process.send?.(outcome)))
