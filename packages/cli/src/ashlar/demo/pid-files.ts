/** Finds and signals the demo's processes through their pid files. */

import { readFileSync } from 'node:fs'

/** The pid in `file`, if its command line contains `marker`: the pid may have been reused. */
export function processIn(file: string, marker: string): number | undefined {
  try {
    const pid = Number.parseInt(readFileSync(file, 'utf8'), 10)
    return readFileSync(`/proc/${pid}/cmdline`, 'utf8').includes(marker) ? pid : undefined
  } catch {
    return undefined
  }
}

/** Tolerates a process that has exited since it was found. */
export function signalProcess(pid: number | undefined, signal: NodeJS.Signals): void {
  try {
    if (pid !== undefined) process.kill(pid, signal)
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code !== 'ESRCH') throw error
  }
}
