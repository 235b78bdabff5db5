/** Which build of Ashlar the processes of glusterd run. */

import { readFileSync } from 'node:fs'
import { BUILD_VARIABLE } from '@ashlar/host'

/** False also for a process that has exited. */
export function runsOtherBuild(pid: number, build: string): boolean {
  try {
    const variables = readFileSync(`/proc/${pid}/environ`, 'utf8')
    return variables !== '' && !variables.split('\0').includes(`${BUILD_VARIABLE}=${build}`)
  } catch {
    return false
  }
}
