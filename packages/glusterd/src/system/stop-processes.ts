/** Ends the processes that outlive glusterd, for the shutdown of the machine. */

import { existsSync, readdirSync } from 'node:fs'
import { join } from 'node:path'
import type { Clock } from '@ashlar/core'
import { endProcess } from './end-process.ts'
import { commandLineOf, ETCD_PROCESS, flagValue, pidIn, sendSignal } from './launcher.ts'
import type { Settings } from './settings.ts'

/** Ends the bricks, daemons and etcd that have pid files in the run directory. Returns the survivors' pids. */
export async function stopProcesses(clock: Clock, { runDirectory }: Settings): Promise<number[]> {
  const names = existsSync(runDirectory)
    ? readdirSync(runDirectory, { recursive: true, encoding: 'utf8' })
    : []
  const pids = new Set(
    names
      .filter(name => name.endsWith('.pid'))
      .flatMap(name => pidIn(join(runDirectory, name)) ?? []),
  )
  // The pid may have been reused.
  const isOurs = (pid: number): boolean => {
    const commandLine = commandLineOf(pid)
    return (
      commandLine?.[0] === join(runDirectory, ETCD_PROCESS) ||
      flagValue(commandLine, '-p')?.startsWith(`${runDirectory}/`) === true
    )
  }
  const end = async (pid: number): Promise<number[]> => {
    const ended = await endProcess(clock, {
      alive: () => isOurs(pid),
      signal: signal => sendSignal(pid, signal),
    })
    return ended ? [] : [pid]
  }
  return (await Promise.all([...pids].map(end))).flat()
}
