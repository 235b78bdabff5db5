/** Allows one demo for each directory, and cleans up after a demo that was killed. */

import { rmSync, writeFileSync } from 'node:fs'
import type { Home } from './home.ts'
import { unmountPath } from './mount.ts'
import { processIn, signalProcess } from './pid-files.ts'
import { DemoError, EXIT_MS_MAX, within } from './programs.ts'

/** Claims the directory for this process. Returns the function that releases it. */
export function claim(home: Home): () => void {
  const other = processIn(home.pidFile, 'ashlar\0demo')
  if (other !== undefined) {
    throw new DemoError(
      `Process ${other} runs in ${home.path} already. ` +
        'Stop it, or name another directory with ASHLAR_HOME=/some/directory',
    )
  }
  writeFileSync(home.pidFile, `${process.pid}\n`)
  return () => rmSync(home.pidFile, { force: true })
}

/** Terminates the glusterd and the mount of a killed demo. The next glusterd adopts its bricks. */
export async function clearLeftovers(home: Home): Promise<void> {
  await unmountPath(home.mount)
  for (const [file, marker] of [
    [home.mountPidFile, home.mount],
    [home.daemonPidFile, 'glusterd'],
  ] as const) {
    const pid = processIn(file, marker)
    signalProcess(pid, 'SIGTERM')
    if (!(await within(EXIT_MS_MAX, () => processIn(file, marker) === undefined)))
      throw new DemoError(`Process ${pid}, left by an earlier demo, does not exit.`)
    rmSync(file, { force: true })
  }
}
