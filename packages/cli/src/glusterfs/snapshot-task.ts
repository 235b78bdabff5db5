/** `glusterfs --snapshot-task LOG-FILE`: reads one task from standard input, and prints its result. */

import { once } from 'node:events'
import { createInterface } from 'node:readline'
import { processEnv, runSnapshotTask, type SnapshotTask } from '@ashlar/host'
import { openProgramLog } from '../program-log.ts'

/** Resolves with the exit status. */
export async function runTaskProcess(logFile: string): Promise<number> {
  const input = createInterface({ input: process.stdin })
  // glusterd has ended. Its successor repeats the task, or undoes it.
  input.once('close', () => process.kill(process.pid, 'SIGKILL'))
  try {
    const [line] = (await once(input, 'line')) as [string]
    const env = processEnv(openProgramLog({ area: 'snapshot', level: 'info', file: logFile }))
    const result = await runSnapshotTask(env, JSON.parse(line) as SnapshotTask)
    process.stdout.write(JSON.stringify(result ?? null))
    return 0
  } catch (error) {
    process.stderr.write(`${(error as Error).message}\n`)
    return 1
  }
}
