/** Which build of Ashlar is installed, and which is running. */

import { readFileSync } from 'node:fs'
import { VERSION } from '@ashlar/core'

/** In the environment of the processes that glusterd starts: the build that was installed then. */
export const BUILD_VARIABLE = 'ASHLAR_BUILD'

/** Reads the id that the bundler writes beside the programs. An upgrade changes it under a running glusterd. */
export function installedBuild(): string {
  try {
    return readFileSync(new URL('BUILD', import.meta.url), 'utf8')
  } catch {
    return VERSION
  }
}

export const RUNNING_BUILD = installedBuild()

/** False also for a process that has exited. */
export function runsOtherBuild(pid: number, build: string): boolean {
  try {
    const variables = readFileSync(`/proc/${pid}/environ`, 'utf8')
    return variables !== '' && !variables.split('\0').includes(`${BUILD_VARIABLE}=${build}`)
  } catch {
    return false
  }
}
