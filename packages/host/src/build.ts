/** Which build of Ashlar is installed, and which is running. */

import { readFileSync } from 'node:fs'
import { VERSION } from '@ashlar/core'

/** Reads the id that the bundler writes beside the programs. An upgrade changes it under a running process. */
export function installedBuild(): string {
  try {
    return readFileSync(new URL('BUILD', import.meta.url), 'utf8')
  } catch {
    return VERSION
  }
}

export const RUNNING_BUILD = installedBuild()

/** In the environment of a daemon: the build that was installed at its start. */
export const BUILD_VARIABLE = 'ASHLAR_BUILD'
