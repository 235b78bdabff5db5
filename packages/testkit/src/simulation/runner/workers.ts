/** Runs jobs on several cores, each in a process that has loaded the bundled simulator. */

import { type ChildProcess, fork } from 'node:child_process'
import { NODE_FLAGS, withBundle } from '../bundle.ts'
import { commandOf, type Job, type Outcome } from './job.ts'

/** Of real time. A seed that takes this long is in an endless loop. */
const JOB_MS_MAX = 600_000

/** `report` gets the outcomes in the order of the jobs. Rejects if a job ends its process. */
export function runJobs(
  jobs: Iterator<Job>,
  processes: number,
  report: (outcome: Outcome) => void,
): Promise<void> {
  const finished = new Map<number, Outcome>()
  let [started, reported] = [0, 0]
  const work = async (child: ChildProcess): Promise<void> => {
    for (let next = jobs.next(); next.done !== true; next = jobs.next()) {
      const index = started++
      finished.set(index, await request(child, next.value))
      for (; finished.has(reported); finished.delete(reported++))
        report(finished.get(reported) as Outcome)
    }
  }
  // From the compiled modules, so that a replay without the bundle has the same history.
  return withBundle('testkit/dist/simulation/runner/worker.js', {}, async program => {
    const children = Array.from({ length: processes }, () =>
      fork(program, { execArgv: NODE_FLAGS }),
    )
    try {
      await Promise.all(children.map(work))
    } finally {
      for (const child of children) child.kill('SIGKILL')
    }
  })
}

function request(child: ChildProcess, job: Job): Promise<Outcome> {
  return new Promise((resolve, reject) => {
    const timer = setTimeout(() => child.kill('SIGKILL'), JOB_MS_MAX)
    const fail = (): void => {
      clearTimeout(timer)
      reject(new Error(`a seed has crashed or hung its process: ${commandOf(job)}`))
    }
    child.once('exit', fail).once('message', (outcome: Outcome) => {
      clearTimeout(timer)
      child.off('exit', fail)
      resolve(outcome)
    })
    child.send(job)
  })
}
