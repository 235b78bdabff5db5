/** `glusterfs --snapshot-task LOG-FILE`: reads one task from standard input, and prints its result. */

import { once } from 'node:events'
import { createInterface } from 'node:readline'
import { processEnv, runSnapshotTask, type SnapshotTask } from '@ashlar/host'
import { openProgramLog } from '../program-log.ts'

const PROGRESS_INTERVAL_MS = 500

/** Resolves with the exit status. */
export async function runTaskProcess(logFile: string): Promise<number> {
  const input = createInterface({ input: process.stdin })
  // glusterd has ended. Its successor repeats the task, or undoes it.
  input.once('close', () => process.kill(process.pid, 'SIGKILL'))
  try {
    const [line] = (await once(input, 'line')) as [string]
    const env = processEnv(openProgramLog({ area: 'snapshot', level: 'info', file: logFile }))
    const task = JSON.parse(line) as SnapshotTask & { readonly reports?: boolean }
    let [progress, reportAt] = ['', 0]
    // Lines of progress precede the result, if glusterd has asked for them.
    const result = await runSnapshotTask(env, task, latest => {
      if (task.reports !== true) return
      progress = `${JSON.stringify(latest)}\n`
      if (env.clock.monotonic() < reportAt) return
      reportAt = env.clock.monotonic() + PROGRESS_INTERVAL_MS
      process.stdout.write(progress)
    })
    await new Promise(resolve =>
      process.stdout.write(progress + JSON.stringify(result ?? null), resolve),
    )
    return 0
  } catch (error) {
    process.stderr.write(`${(error as Error).message}\n`)
    return 1
  }
}
